//! Reads the files that the new side lacks, and creates them there with the same owner and mode.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use nix::fcntl::OFlag;
use nix::unistd::{Gid, Group, Uid, User};
use pgha_behavior::outside::Place;
use pgha_commands::Failure;
use pgha_commands::behavior::outside::{Carry, Fetch, File, Ownership};
use tempfile::NamedTempFile;

use super::installation::Installation;
use crate::system::files::{self, At as _};
use crate::system::user::{self, as_postgres};

/// In Base64, a file must fit into the output that the installer keeps of a command.
const MAX_BYTES: u64 = 11 << 20;

pub(crate) fn fetch(Fetch(side, place): &Fetch) -> Result<Option<File>, Failure> {
    as_postgres(|| read(&Installation::of(side)?, place))
}

fn read(installation: &Installation, place: &Place) -> Result<Option<File>, Failure> {
    let path = installation.path(place);
    let sources = if *place == Place::Services { installation.service_files() } else { vec![path.clone()] };
    if !sources.iter().any(|it| it.metadata().is_ok_and(|it| it.is_file() && it.len() <= MAX_BYTES)) {
        return Ok(None);
    }
    let content = sources.iter().map(|it| files::read(it)).collect::<Result<Vec<_>, _>>()?.join(&b'\n');
    let mut access: Vec<Ownership> = path.ancestors().map(ownership).collect();
    if sources != [path] {
        // The user's services may have relied on a private directory.
        access[0] = Ownership { user: String::new(), group: String::new(), mode: 0o600 };
    }
    Ok(Some(File { place: place.clone(), content: STANDARD.encode(content), access }))
}

fn ownership(path: &Path) -> Ownership {
    let metadata = path.metadata().ok();
    let user = metadata.as_ref().and_then(|it| User::from_uid(Uid::from_raw(it.uid())).ok()?);
    let group = metadata.as_ref().and_then(|it| Group::from_gid(Gid::from_raw(it.gid())).ok()?);
    Ownership {
        user: user.map(|it| it.name).unwrap_or_default(),
        group: group.map(|it| it.name).unwrap_or_default(),
        mode: metadata.map_or(0o755, |it| it.mode() & 0o777),
    }
}

pub(crate) fn carry(Carry(side, file): &Carry) -> Result<PathBuf, Failure> {
    let path = as_postgres(|| Installation::of(side))?.path(&file.place);
    create(&path, file).map_err(|it| it.with_remedy("copy the file from the old host"))?;
    Ok(path)
}

fn create(path: &Path, File { content, access, .. }: &File) -> Result<(), Failure> {
    let (Some(parent), [own, above @ ..]) = (path.parent(), access.as_slice()) else {
        return Err(Failure::new(format!("{} is not a file", path.display())));
    };
    let missing: Vec<_> = parent.ancestors().zip(above).take_while(|(it, _)| !it.exists()).collect();
    for (directory, ownership) in missing.into_iter().rev() {
        let created = beside(directory, || {
            DirBuilder::new().mode(0o700).create(directory).at("create", directory)?;
            let flags = OFlag::O_NOFOLLOW | OFlag::O_DIRECTORY;
            OpenOptions::new().read(true).custom_flags(flags.bits()).open(directory).at("open", directory)
        })?;
        assign(&created, ownership, directory)?;
    }
    let mut file = beside(path, || NamedTempFile::new_in(parent).at("write to", parent))?;
    file.write_all(&STANDARD.decode(content).at("decode", path)?).at("write", path)?;
    assign(file.as_file(), own, path)?;
    beside(path, || {
        file.persist_noclobber(path).at("create", path)?;
        files::sync(parent)
    })
}

/// Works as root only where no other user can put a link in the way to `path`.
fn beside<T: Send>(path: &Path, work: impl FnOnce() -> Result<T, Failure> + Send) -> Result<T, Failure> {
    let is_roots = |directory: &Path| directory.metadata().is_ok_and(|it| it.uid() == 0 && it.mode() & 0o002 == 0);
    // Others cannot replace root's entry in a sticky directory such as /tmp.
    let is_sticky = |directory: &Path| directory.metadata().is_ok_and(|it| it.uid() == 0 && it.mode() & 0o1000 != 0);
    let mut directories = path.ancestors().skip(1);
    let is_safe = directories.next().is_some_and(is_roots) && directories.all(|it| is_roots(it) || is_sticky(it));
    let has_foreign_link = path.ancestors().any(|it| it.symlink_metadata().is_ok_and(|it| it.uid() != 0));
    if is_safe && !has_foreign_link { work() } else { as_postgres(work) }
}

fn assign(file: &fs::File, Ownership { user, group, mode }: &Ownership, path: &Path) -> Result<(), Failure> {
    let postgres = user::postgres()?;
    let uid = User::from_name(user).ok().flatten().map_or(postgres.uid, |it| it.uid);
    let gid = Group::from_name(group).ok().flatten().map_or(postgres.gid, |it| it.gid);
    fchown(file, Some(uid.as_raw()), Some(gid.as_raw()))
        .and_then(|()| file.set_permissions(Permissions::from_mode(*mode)))
        .and_then(|()| file.sync_all())
        .at("set the owner of", path)
}
