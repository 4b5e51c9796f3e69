//! Tests of generating, storing and renewing passwords.

use pgha_inventory::atomic_file;
use pgha_inventory::model::Cluster;

use super::error::SecretsError;
use super::file::mode;
use super::keys::{ENSEMBLE, owner_key};
use super::renewal::Renewal;
use super::store::{LENGTH, Secrets};

fn cluster() -> Cluster {
    pgha_inventory::parse("t", "hosts = [{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }]")
        .unwrap()
}

#[test]
fn passwords_are_generated_once() {
    let directory = tempfile::tempdir().unwrap();
    let inventory = directory.path().join("lab.toml");
    let first = Secrets::load(&inventory, &cluster()).unwrap();
    assert_eq!(first.get("rest_username"), "pgha");
    assert_eq!(first.role_password("app").len(), LENGTH);
    assert_ne!(first.get("superuser_password"), first.get("rewind_password"));
    assert_ne!(owner_key("rest"), "rest_password", "a role may be named `rest`");
    assert!(!first.path().exists(), "a plan writes nothing");
    first.save().unwrap();
    assert_eq!(mode(first.path()).unwrap(), 0o600);
    let second = Secrets::load(&inventory, &cluster()).unwrap();
    assert_eq!(first.values, second.values);
    assert!(!second.unsaved);
}

#[test]
fn renewed_passwords_are_pending_until_the_database_has_them() {
    let directory = tempfile::tempdir().unwrap();
    let (inventory, cluster) = (directory.path().join("lab.toml"), cluster());
    let load = || Secrets::load(&inventory, &cluster).unwrap();
    let first = load();
    first.save().unwrap();
    assert!(first.changed_roles(&cluster).is_empty());
    first.renewed(&Renewal::Members).save().unwrap();
    load().renewed(&Renewal::Owners(vec!["app".to_owned()])).save().unwrap();
    assert!(first.previous_file().exists());
    let second = load();
    assert_eq!(second.changed_roles(&cluster), ["postgres", "replicator", "pgha_rewind", "app"]);
    for role in second.changed_roles(&cluster) {
        assert_ne!(first.role_password(&role), second.role_password(&role));
    }
    assert_ne!(first.get("rest_password"), second.get("rest_password"));
    assert_eq!(first.get(ENSEMBLE), second.get(ENSEMBLE));
    assert_eq!(first.installation(), second.installation());
    second.clear_pending().unwrap();
    second.remove_previous().unwrap();
    assert!(!first.previous_file().exists());
    assert!(load().changed_roles(&cluster).is_empty());
    assert_eq!(load().role_password("app"), second.role_password("app"));
}

#[test]
fn a_file_that_others_may_read_is_refused() {
    use std::os::unix::fs::PermissionsExt as _;
    let directory = tempfile::tempdir().unwrap();
    let inventory = directory.path().join("lab.toml");
    let secrets = Secrets::load(&inventory, &cluster()).unwrap();
    secrets.save().unwrap();
    std::fs::set_permissions(secrets.path(), std::fs::Permissions::from_mode(0o644)).unwrap();
    assert!(matches!(Secrets::load(&inventory, &cluster()), Err(SecretsError::Exposed { mode: 0o644, .. })));
}

#[test]
fn garbage_is_not_quoted() {
    let directory = tempfile::tempdir().unwrap();
    let inventory = directory.path().join("lab.toml");
    atomic_file::private(&inventory.with_extension("secrets.toml"), b"a = [\"hunter2\"]\n").unwrap();
    let error = Secrets::load(&inventory, &cluster()).unwrap_err().to_string();
    assert!(!error.contains("hunter2"), "{error}");
}

#[test]
fn a_secret_is_not_confirmed_until_it_is_in_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let text = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]\nroles = [{ name = 'api' }]";
    let (path, cluster) = (directory.path().join("t.toml"), pgha_inventory::parse("t", text).unwrap());
    let (secrets, obstacle) = (Secrets::load(&path, &cluster).unwrap(), directory.path().join(".gitignore"));
    std::fs::create_dir(&obstacle).unwrap();
    assert!(secrets.confirm_passwords(&["api"]).is_err());
    assert!(secrets.confirm_passwords(&["api"]).is_err() && !secrets.knows_password("api"));
    std::fs::remove_dir(&obstacle).unwrap();
    secrets.confirm_passwords(&["api"]).unwrap();
    assert!(std::fs::read_to_string(secrets.path()).unwrap().contains(secrets.role_password("api")));
}

#[test]
fn a_placeholder_is_no_known_password_until_it_is_renewed() {
    let directory = tempfile::tempdir().unwrap();
    let inventory = directory.path().join("lab.toml");
    let text = b"unknown = \"api_password web_password\"\njob_password = \"hunter2\"\n";
    atomic_file::private(&inventory.with_extension("secrets.toml"), text).unwrap();
    let secrets = Secrets::load(&inventory, &cluster()).unwrap();
    let known = |secrets: &Secrets| ["api", "web", "job"].map(|role| secrets.knows_password(role));
    assert_eq!(known(&secrets), [false, false, true]);
    assert_eq!(known(&secrets.renewed(&Renewal::Owners(vec!["web".to_owned()]))), [false, true, true]);
}
