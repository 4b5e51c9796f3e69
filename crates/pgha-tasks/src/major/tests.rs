//! The manifest, the stream and the removals, on directories that are laid out as `pg_upgrade --link` leaves them.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::PathBuf;

use pgha_core::observation::UpgradeStage;
use pgha_core::postgres::version::PgVersion::{V15, V17};
use pgha_core::types::name::SystemId;
use pgha_core::upgrade::{Installation, UpgradeState};
use pgha_core::wire::Identity;

use super::manifest::Manifest;
use super::{change, convert, layout, member_files, transfer};

const TABLE: &str = "old/base/5/16384";
const OLD_IN_TABLESPACE: &str = "space/PG_15_202209061/5/16400";
const NEW_IN_TABLESPACE: &str = "space/PG_17_202406281/5/16400";

struct Host {
    root: tempfile::TempDir,
    state: UpgradeState,
}

impl Host {
    fn standby() -> Self {
        let root = tempfile::tempdir().unwrap();
        let installation = |version, id, name| Installation {
            identity: Identity { version, system_id: SystemId(id) },
            bin_dir: PathBuf::new(),
            data_dir: root.path().join(name),
        };
        let (from, to) = (installation(V15, 1, "old"), installation(V17, 2, "new"));
        let host = Self { root, state: UpgradeState { from, to, stage: UpgradeStage::Staged } };
        for path in [TABLE, OLD_IN_TABLESPACE, "old/base/5/1259", "old/base/5/16390_init", "old/global/pg_control"] {
            host.write(path, &[1, 1]);
        }
        symlink(host.path("space"), host.place("old/pg_tblspc/16399")).unwrap();
        fs::create_dir(host.path("new")).unwrap();
        host
    }

    /// Its table ends with an unused page.
    fn primary() -> Self {
        let host = Self::standby();
        for name in ["16384", "16384_fsm", "16390"] {
            let old = format!("old/base/5/{name}");
            host.write(&old, &[1, 1, 0]);
            fs::hard_link(host.path(&old), host.place(&format!("new/base/5/{name}"))).unwrap();
        }
        fs::hard_link(host.path(OLD_IN_TABLESPACE), host.place(NEW_IN_TABLESPACE)).unwrap();
        symlink(host.path("space"), host.place("new/pg_tblspc/16399")).unwrap();
        for name in ["base/5/1259", "base/5/16390_init", "global/pg_control", "pg_replslot/a/state", "server.key"] {
            host.write(&format!("new/{name}"), &[2]);
        }
        for name in layout::FOR_WARM_UP.into_iter().chain([layout::WARNINGS]) {
            host.write(&format!("new/{name}"), &[]);
        }
        host.write("new/pg_wal/000000010000000000000009", &[3, 0, 0, 0]);
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn place(&self, name: &str) -> PathBuf {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        self.path(name)
    }

    fn write(&self, name: &str, pages: &[u8]) {
        fs::write(self.place(name), pages.iter().flat_map(|byte| [*byte; 8192]).collect::<Vec<_>>()).unwrap();
    }

    fn manifest(&self) -> Manifest {
        Manifest::of(&self.path("old"), &self.path("new"), V15, V17).unwrap()
    }

    fn stream(&self) -> Vec<u8> {
        let mut stream = Vec::new();
        convert::write_manifest(&self.state).unwrap();
        transfer::send(&self.state, &mut stream).unwrap();
        stream
    }

    fn receive(&self, mut stream: &[u8]) -> Result<(), String> {
        transfer::receive(&self.state, Some(&self.path("wal")), &mut stream).map_err(|error| format!("{error:#}"))
    }
}

#[test]
fn a_standby_links_its_own_files_and_fetches_only_the_rest() {
    let (primary, standby) = (Host::primary(), Host::standby());
    assert_eq!(primary.manifest().copied_bytes(), 4 * 8192);
    standby.write("old/base/5/16384_vm", &[4]);
    standby.receive(&primary.stream()).unwrap();
    for linked in ["new/base/5/16384", "new/base/5/16384_vm", NEW_IN_TABLESPACE] {
        assert_eq!(standby.path(linked).metadata().unwrap().nlink(), 2, "{linked}");
    }
    for copied in ["new/base/5/1259", "new/base/5/16390_init", "new/pg_wal/000000010000000000000009"] {
        assert_eq!(fs::read(standby.path(copied)).unwrap(), fs::read(primary.path(copied)).unwrap(), "{copied}");
    }
    assert!(layout::FOR_WARM_UP.iter().all(|name| standby.path("new").join(name).exists()));
    assert!(standby.path("new").join(layout::WARNINGS).exists());
    for absent in ["new/base/5/16390", "new/base/5/16384_fsm", "new/pg_replslot/a", "new/server.key"] {
        assert!(!standby.path(absent).exists(), "{absent}");
    }
    layout::remove_new(&standby.state).unwrap();
    assert!(!standby.path("wal").exists() && !standby.path("new").exists());
    assert_eq!(standby.path(OLD_IN_TABLESPACE).metadata().unwrap().nlink(), 1);
}

#[test]
fn sizes_may_differ_only_in_unused_pages() {
    let stream = Host::primary().stream();
    let cases: [(&str, &[u8], bool); 5] = [
        (TABLE, &[1, 1, 0, 0], true),
        (TABLE, &[1], false),
        (TABLE, &[1, 1, 0, 1], false),
        ("old/base/5/16384.1", &[], true),
        ("old/base/5/16384.1", &[1], false),
    ];
    for (file, pages, is_accepted) in cases {
        let standby = Host::standby();
        standby.write(file, pages);
        let outcome = standby.receive(&stream).map_err(|error| error.contains(file));
        assert_eq!(outcome, if is_accepted { Ok(()) } else { Err(true) }, "{file} {pages:?}");
    }
    let standby = Host::standby();
    fs::remove_file(standby.path(TABLE)).unwrap();
    assert!(standby.receive(&stream).unwrap_err().ends_with("16384 is missing"));
}

#[test]
fn a_damaged_stream_and_foreign_paths_are_refused() {
    let primary = Host::primary();
    let mut stream = primary.stream();
    let in_last_file = stream.len() - 100;
    assert!(Host::standby().receive(&stream[..in_last_file]).unwrap_err().contains("end of file"));
    stream[in_last_file] ^= 1;
    assert!(Host::standby().receive(&stream).unwrap_err().contains("checksum"));
    for path in ["/a", "base/../../a", "pg_tblspc/16399/PG_15_202209061/a"] {
        let mut manifest = primary.manifest();
        manifest.directories.push(path.to_owned());
        assert_eq!(manifest.invalid_path(V15, V17).unwrap(), path);
    }
}

#[test]
fn removed_parameters_are_not_carried_over() {
    let host = Host::standby();
    let kept = "work_mem = '8MB'\napp.mode = 'a'\n";
    fs::write(host.path("old/postgresql.auto.conf"), format!("old_snapshot_threshold = '1'\n{kept}")).unwrap();
    member_files::configure(&host.state).unwrap();
    assert_eq!(fs::read_to_string(host.path("new/postgresql.auto.conf")).unwrap(), kept);
}

#[test]
fn abandoning_keeps_only_own_files_and_discarded_commits() {
    for stage in [UpgradeStage::Staged, UpgradeStage::Closed, UpgradeStage::Open] {
        let mut host = Host::primary();
        host.state.stage = stage;
        host.write("old/server.key", &[2]);
        let next = if stage.runs_new() { &host.state.from } else { &host.state.to };
        for _ in 0..2 {
            change::discard(&host.state, next).unwrap();
        }
        assert!(!host.path("old").exists() && !host.path(OLD_IN_TABLESPACE).exists());
        for path in ["new", NEW_IN_TABLESPACE] {
            assert_eq!(host.path(path).exists(), stage == UpgradeStage::Open, "{stage:?}");
        }
        assert!(next.data_dir.with_added_extension("own").join("server.key").exists());
    }
}
