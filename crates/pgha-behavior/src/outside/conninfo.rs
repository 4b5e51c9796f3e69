//! Reads libpq's connection strings and service files.

use percent_encoding::percent_decode_str;

use super::question::Options;

/// The options of a valid connection string, with keywords or as a URI.
pub fn parse(text: &str) -> Options {
    text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://")).map_or_else(|| keywords(text), uri)
}

fn keywords(mut text: &str) -> Options {
    let mut options = Options::new();
    while let Some((name, rest)) = text.split_once('=') {
        let rest = rest.trim_start();
        let quoted = rest.strip_prefix('\'');
        let (mut chars, mut value) = (quoted.unwrap_or(rest).chars(), String::new());
        while let Some(char) = chars.next() {
            match char {
                '\\' => value.extend(chars.next()),
                '\'' if quoted.is_some() => break,
                _ if char.is_ascii_whitespace() && quoted.is_none() => break,
                _ => value.push(char),
            }
        }
        options.insert(name.trim().to_owned(), value);
        text = chars.as_str();
    }
    options
}

fn uri(text: &str) -> Options {
    let (login, rest) = text.split_once('@').filter(|(login, _)| !login.contains('/')).unwrap_or(("", text));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (servers, database) = rest.split_once('/').unwrap_or((rest, ""));
    let (hosts, ports): (Vec<&str>, Vec<&str>) = servers
        .split(',')
        .map(|it| it.rsplit_once(':').filter(|_| !it.ends_with(']')).unwrap_or((it, "")))
        .map(|(host, port)| (host.trim_matches(['[', ']']), port))
        .unzip();
    let (host, port) = (hosts.join(","), ports.join(","));
    let parts = [("user", user), ("password", password), ("host", &*host), ("port", &*port), ("dbname", database)];
    let all = parts.into_iter().chain(query.split('&').filter_map(|it| it.split_once('=')));
    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    all.filter(|(_, value)| !value.is_empty()).map(|(name, value)| (decode(name), decode(value))).collect()
}

/// The names in the text of a service file.
pub fn services(file: &str) -> impl Iterator<Item = &str> {
    file.lines().filter_map(|line| Some(line.trim().strip_prefix('[')?.split_once(']')?.0))
}

/// The options of a service in the text of a service file.
pub fn service(file: &str, name: &str) -> Option<Options> {
    let (mut lines, header) = (file.lines().map(str::trim), format!("[{name}]"));
    lines.find(|line| line.starts_with(&header))?;
    let mut options = Options::new();
    for line in lines.take_while(|line| !line.starts_with('[')).filter(|line| !line.starts_with('#')) {
        if let Some((name, value)) = line.split_once('=') {
            options.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    Some(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(options: &Options) -> String {
        options.iter().map(|(name, value)| format!("{name}={value};")).collect()
    }

    #[test]
    fn both_forms_are_read_as_libpq_does() {
        for (text, expected) in [
            (r"host = a password='x \' =y' user=b\ c host=z", "host=z;password=x ' =y;user=b c;"),
            (
                "postgres://u:p%40@[::1],b:6/d?sslcert=%2Fc",
                "dbname=d;host=::1,b;password=p@;port=,6;sslcert=/c;user=u;",
            ),
            ("postgresql:///d?service=s", "dbname=d;service=s;"),
        ] {
            assert_eq!(shown(&parse(text)), expected);
        }
    }

    #[test]
    fn a_service_ends_at_the_next_one() {
        let file = "[ab]\nhost=x\n[a]\n# port=1\n host=y\nhost=z\n[b]\nport=2\n";
        assert_eq!(service(file, "a").as_ref().map(shown).as_deref(), Some("host=y;"));
        assert_eq!(service(file, "c"), None);
    }
}
