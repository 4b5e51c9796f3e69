//! The last lines of a successful run: the number of changes, the duration, and the next steps.

pub(super) fn render(changes: usize, milliseconds: u64, next: &[String]) -> String {
    let done = match changes {
        0 => "Nothing to change".to_owned(),
        1 => "1 change made".to_owned(),
        more => format!("{more} changes made"),
    };
    let mut text = format!("{done}; {}.{} s.", milliseconds / 1000, milliseconds % 1000 / 100);
    for line in next {
        text.push('\n');
        text.push_str(line);
    }
    text
}
