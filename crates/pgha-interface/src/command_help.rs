//! The reference of a command line, from the text of its `--help`.

use clap::{Arg, Command};

use crate::page::quoted;

/// The parts `options` (the global flags), `commands` (a section for each) and `exit-status`.
pub fn command_help(mut program: Command) -> [(&'static str, String); 3] {
    program.build();
    let options: String = program.get_arguments().filter(|it| it.is_global_set()).map(item).collect();
    let is_shared = |argument: &&Arg| argument.is_global_set() || argument.is_positional();
    let shared: Vec<&Arg> = program.get_arguments().filter(is_shared).collect();
    let mut commands = String::new();
    if program.get_positionals().next().is_some() {
        commands += &usage(program.get_name(), &program, &shared);
    }
    for command in subcommands(&program) {
        let path = format!("{} {}", program.get_name(), command.get_name());
        commands += &format!("### {}\n\n", command.get_name());
        if command.has_subcommands() {
            commands.extend(subcommands(command).map(|it| usage(&format!("{path} {}", it.get_name()), it, &shared)));
        } else {
            commands += &usage(&path, command, &shared);
        }
        commands += &exit_status(command);
    }
    [("options", options), ("commands", commands), ("exit-status", exit_status(&program))]
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| it.get_name() != "help" && !it.is_hide_set())
}

/// The synopsis and purpose of a command, and its arguments other than `shared`.
fn usage(path: &str, command: &Command, shared: &[&Arg]) -> String {
    let needed = command.get_arguments().filter(|it| it.is_positional() || it.is_required_set());
    let synopsis: String = needed.map(|it| format!(" {it}")).collect();
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let is_own = |argument: &&Arg| {
        let is_builtin = matches!(argument.get_id().as_str(), "help" | "version");
        !is_builtin && !argument.is_hide_set() && shared.iter().all(|it| it.get_id() != argument.get_id())
    };
    let items: String = command.get_arguments().filter(is_own).map(item).collect();
    let text = format!("`{path}{synopsis}`: {about}.\n\n{items}");
    format!("{}\n\n", text.trim_end())
}

fn item(argument: &Arg) -> String {
    let short = argument.get_long().and(argument.get_short()).map(|short| format!("`-{short}`, "));
    let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
    let mut text = format!("- {}`{argument}`: {help}", short.unwrap_or_default());
    let mut values: Vec<String> = Vec::new();
    for value in argument.get_possible_values() {
        values.extend(value.get_name_and_aliases().map(str::to_owned));
    }
    if !values.is_empty() {
        text += &format!(" ({})", quoted(&values));
    }
    if let Some(default) = argument.get_default_values().first().filter(|_| argument.get_action().takes_values()) {
        text += &format!(" [default: {}]", default.to_string_lossy());
    }
    if let Some(variable) = argument.get_env() {
        text += &format!(" [env: `{}`]", variable.display());
    }
    text + "\n"
}

/// The paragraph about exit codes in the text after the options, if there is one.
fn exit_status(command: &Command) -> String {
    let text = command.get_after_long_help().or(command.get_after_help()).map(ToString::to_string).unwrap_or_default();
    let paragraph = text.split("\n\n").find(|it| it.to_lowercase().starts_with("exit status"));
    paragraph.map(|it| format!("```text\n{it}\n```\n\n")).unwrap_or_default()
}
