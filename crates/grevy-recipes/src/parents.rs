//! Creation of missing parents for a recipe's znodes. Source: Curator's
//! `creatingParentContainersIfNeeded`.

use crate::patience::patient;
use grevy_client::{Client, CreateOptions, Error, ErrorCode};

/// Creates a znode and its missing parents as containers, which the servers remove some time after
/// their last child. On servers without containers (before 3.5.1), the znodes are persistent.
pub(crate) async fn ensure(client: &Client, path: &str) -> Result<(), Error> {
    ensure_as(client, path, &CreateOptions::container()).await
}

/// Works like [`ensure`], but the znode itself is persistent.
pub(crate) async fn ensure_persistent(client: &Client, path: &str) -> Result<(), Error> {
    ensure_as(client, path, &CreateOptions::persistent()).await
}

/// Works like [`ensure`], with these options for the znode itself.
async fn ensure_as(client: &Client, path: &str, own: &CreateOptions) -> Result<(), Error> {
    let mut missing = vec![path];
    while let Some(path) = missing.last() {
        let options = match missing.len() {
            1 => own.clone(),
            _ => CreateOptions::container(),
        };
        match create(client, path, options).await {
            Ok(()) => drop(missing.pop()),
            Err(error) if error.is(ErrorCode::NoNode) => match parent(path) {
                Some(parent) => missing.push(parent),
                // The chroot has several levels.
                None => {
                    let options = CreateOptions::persistent();
                    let creation = || client.create_with_parents("/", b"", &options);
                    match patient(client, creation).await {
                        Err(error) if !error.is(ErrorCode::NodeExists) => return Err(error),
                        _ => {}
                    }
                }
            },
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Creates one znode. A lost answer does not matter, because the znode only has to exist.
async fn create(client: &Client, path: &str, mut options: CreateOptions) -> Result<(), Error> {
    loop {
        match patient(client, || client.create(path, b"", &options)).await {
            Ok(_) => return Ok(()),
            Err(error) if error.is(ErrorCode::NodeExists) => return Ok(()),
            Err(Error::OutcomeUnknown { .. }) => {}
            Err(error) if error.is(ErrorCode::Unimplemented) => {
                options = CreateOptions::persistent();
            }
            Err(error) => return Err(error),
        }
    }
}

/// Returns the path of a znode's parent. `/` has none, although below a chroot it may be missing.
pub(crate) fn parent(path: &str) -> Option<&str> {
    match path.rsplit_once('/')? {
        (_, "") => None,
        ("", _) => Some("/"),
        (parent, _) => Some(parent),
    }
}

/// Returns the path of a child.
pub(crate) fn child(parent: &str, name: &str) -> String {
    match parent {
        "/" => format!("/{name}"),
        parent => format!("{parent}/{name}"),
    }
}

/// Returns the last name of a path.
pub(crate) fn name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
