//! A repository with encrypted credentials, with the real git and age. `monitoring` stands for any verb that needs them.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use pgha_install::credentials::pki::Pki;
use pgha_install::credentials::secrets::Secrets;
use pgha_install::roles::registry;

const INVENTORY: &str = "[ssh]\nuser = \"ops\"\nkey = \"../key\"\n[postgres]\nenvironment = \"i.environment\"\n[[hosts]]\n\
                         name = \"a\"\naddress = \"127.0.0.1\"\nroles = [\"postgres\", \"zookeeper\", \"archive\"]\n";
const GIT: &str = "git -c user.name=test -c user.email=test@localhost";

fn shell(directory: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn installer(directory: &Path, arguments: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_pgha-install"));
    let output = command.args(arguments.split(' ')).current_dir(directory).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn run(directory: &Path) -> (Option<i32>, String) {
    installer(directory, "monitoring i.toml --into ../monitoring")
}

fn succeed(directory: &Path) -> String {
    let (status, printed) = run(directory);
    assert_eq!(status, Some(0), "{printed}");
    printed
}

/// Two clones; only the first has the plaintext files.
fn clones(root: &Path) -> [PathBuf; 2] {
    shell(root, "ssh-keygen -q -t ed25519 -N '' -f key; git init -q one; cp key.pub one/i.recipients");
    let one = root.join("one");
    let inventory = one.join("i.toml");
    fs::write(&inventory, INVENTORY).unwrap();
    shell(&one, "umask 077; echo TOKEN=s3cret >i.environment");
    let cluster = pgha_inventory::load(&inventory).unwrap();
    Secrets::load(&inventory, &cluster).unwrap().save().unwrap();
    Pki::load(&inventory, &cluster, &registry::certificates(&cluster)).unwrap().save().unwrap();
    assert!(succeed(&one).contains("i.secrets.age: commit it"));
    shell(&one, &format!("git add -A; {GIT} commit -qm first; git clone -q . ../two"));
    [one, root.join("two")]
}

fn add_secret(directory: &Path, key: &str) {
    shell(directory, &format!("echo '{key} = \"s3cret\"' >>i.secrets.toml"));
}

fn assert_same(directory: &Path) {
    shell(directory, "for file in i.secrets.toml i.environment i.pki; do diff -r ../one/$file ../two/$file; done");
}

#[test]
fn a_fresh_clone_gets_all_credentials_with_one_key_and_git_gets_none() {
    let root = tempfile::tempdir().unwrap();
    let [one, two] = clones(root.path());
    assert_eq!(shell(&one, "git ls-files"), ".gitignore\ni.recipients\ni.secrets.age\ni.toml\n");
    assert!(!fs::read_to_string(two.join("i.secrets.age")).unwrap().contains("s3cret"));

    shell(root.path(), "mv key kept; ssh-keygen -q -t ed25519 -N '' -f other; mv other key");
    let (status, printed) = installer(&two, "validate i.toml");
    assert_eq!((status, shell(&two, "git status --short --ignored").as_str()), (Some(0), ""), "{printed}");
    let (status, printed) = run(&two);
    assert!(status == Some(1) && printed.contains("PGHA_AGE_IDENTITY"), "{printed}");
    assert!(!two.join("i.secrets.toml").exists());

    shell(root.path(), "mv kept key");
    succeed(&two);
    assert_same(&two);
    assert_eq!(shell(&two, "git status --short; find i.secrets.toml i.environment i.pki/*.key -perm /077"), "");
    for loss in ["rm i.secrets.toml", "rm -r i.pki/*"] {
        shell(&two, loss);
        succeed(&two);
        assert_same(&two);
    }
}

#[test]
fn changes_travel_through_git_and_none_is_overwritten() {
    let root = tempfile::tempdir().unwrap();
    let [one, two] = clones(root.path());
    succeed(&two);
    add_secret(&one, "first");
    succeed(&one);
    shell(&one, &format!("{GIT} commit -qam second"));
    shell(&two, "git pull -q --ff-only");
    succeed(&two);
    assert_same(&two);

    // An uncommitted copy is discarded, and an older one comes back.
    add_secret(&two, "second");
    succeed(&two);
    shell(&two, "git checkout -q i.secrets.age");
    let (status, printed) = run(&two);
    assert!(status == Some(1) && printed.contains("i.secrets.toml") && !printed.contains("s3cret"), "{printed}");
    assert!(fs::read_to_string(two.join("i.secrets.toml")).unwrap().contains("second"));
    shell(&two, "rm i.secrets.age");
    succeed(&two);
    shell(&one, "cp ../two/i.secrets.age .");
    succeed(&one);
    assert_same(&one);

    shell(&one, "age-keygen -o ../new 2>/dev/null; age-keygen -y ../new >i.recipients");
    succeed(&one);
    shell(&one, "age -d -i ../new i.secrets.age | grep -q s3cret; ! age -d -i ../key i.secrets.age");
}

#[test]
fn validate_names_the_place_of_a_mistake() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("i.toml"), INVENTORY.replace("user =", "usr =")).unwrap();
    let (status, printed) = installer(directory.path(), "validate i.toml");
    assert!(status == Some(2) && printed.contains("i.toml:2:1"), "{printed}");
}
