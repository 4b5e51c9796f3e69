//! Reads the current commit from a repository's files, because `cargo install --git` works without the program `git`.

use std::fs;
use std::path::{Path, PathBuf};

/// The commit that is checked out.
pub(crate) struct Head {
    /// Abbreviated.
    pub(crate) commit: String,
    /// Files and directories of which one changes if the commit does.
    pub(crate) sources: Vec<PathBuf>,
}

/// The head of the checkout or linked work tree at `root`. A repository further up belongs to another project.
pub(crate) fn head(root: &Path) -> Option<Head> {
    let read = |path: &Path| fs::read_to_string(path).ok().map(|text| text.trim().to_owned());
    let own = match read(&root.join(".git")) {
        Some(link) => root.join(link.strip_prefix("gitdir: ")?),
        None => root.join(".git"),
    };
    let mut sources = vec![own.join("HEAD")];
    let mut id = read(&own.join("HEAD"))?;
    if let Some(branch) = id.strip_prefix("ref: ") {
        let common = own.join(read(&own.join("commondir")).unwrap_or_default());
        let loose = common.join(branch);
        // A packed branch gets its file with the next commit.
        sources.extend(loose.ancestors().find(|path| path.exists()).map(Path::to_owned));
        id = read(&loose).or_else(|| {
            let packed = read(&common.join("packed-refs"))?;
            packed.lines().find_map(|line| Some(line.strip_suffix(branch)?.strip_suffix(' ')?.to_owned()))
        })?;
    }
    Some(Head { commit: abbreviate(&id)?.to_owned(), sources })
}

/// The first 12 digits of a commit ID, or `None` for any other text.
pub(crate) fn abbreviate(id: &str) -> Option<&str> {
    id.get(..12).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn git(directory: &Path, arguments: &str) -> String {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=t", "-c", "user.email=t@example.org"]).args(arguments.split(' '));
        let output = git.current_dir(directory).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    fn assert_agrees_with_git(root: &Path) {
        let head = head(root).unwrap();
        assert_eq!(head.commit, git(root, "rev-parse --short=12 HEAD"));
        assert!(head.sources.iter().all(|path| path.exists()), "cargo would always rebuild: {:?}", head.sources);
    }

    #[test]
    fn the_commit_is_found_in_every_kind_of_checkout() {
        let directory = tempfile::tempdir().unwrap();
        let (root, linked) = (directory.path(), directory.path().join("linked"));
        assert!(head(root).is_none());
        git(root, "init");
        for step in ["commit --allow-empty -m one", "worktree add linked", "pack-refs --all", "checkout --detach"] {
            git(root, step);
            assert_agrees_with_git(root);
        }
        assert_agrees_with_git(&linked);
        git(&linked, "commit --allow-empty -m two");
        assert_agrees_with_git(&linked);
        fs::create_dir(root.join("unpacked")).unwrap();
        assert!(head(&root.join("unpacked")).is_none());
    }
}
