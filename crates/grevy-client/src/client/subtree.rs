//! Operations on a znode together with those above or below it. They send many requests, not one
//! transaction.

use super::{Client, CreateOptions, Created};
use crate::error::Error;
use crate::protected::join;
use grevy_proto::{ErrorCode, Stat};

/// Largest number of requests under way at a time.
const PORTION: usize = 1000;

impl Client {
    /// As [`create`](Self::create), but first creates missing parents: persistent znodes without
    /// data and with the same access control list. The parents stay if the creation fails. They
    /// include the znodes of the chroot: `create_with_parents("/", …)` creates the chroot.
    ///
    /// # Errors
    ///
    /// As those of [`create`](Self::create), for the znode or its parent.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::CreateOptions;
    ///
    /// let options = CreateOptions::ephemeral();
    /// client.create_with_parents("/app/workers/7", b"", &options).await?;
    /// assert_eq!(client.get_children("/app").await?.0, ["workers"]);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn create_with_parents(
        &self,
        path: &str,
        data: &[u8],
        options: &CreateOptions,
    ) -> Result<Created, Error> {
        loop {
            match self.create(path, data, options).await {
                Err(error) if error.is(ErrorCode::NoNode) => {
                    self.create_parents(path, options).await?;
                }
                result => return result,
            }
        }
    }

    /// Writes data to a znode, whatever its version. If the znode is missing, it is created as a
    /// persistent znode, with its parents.
    ///
    /// # Errors
    ///
    /// As those of [`set_data`](Self::set_data) and
    /// [`create_with_parents`](Self::create_with_parents).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// client.put("/app/color", b"red").await?;
    /// client.put("/app/color", b"blue").await?;
    /// assert_eq!(client.get_data("/app/color").await?.0, b"blue");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn put(&self, path: &str, data: &[u8]) -> Result<Stat, Error> {
        let options = CreateOptions::persistent();
        loop {
            match self.set_data(path, data, None).await {
                Err(error) if error.is(ErrorCode::NoNode) => {}
                result => return result,
            }
            match self.create_with_parents(path, data, &options).await {
                // Another client was faster.
                Err(error) if error.is(ErrorCode::NodeExists) => {}
                result => return result.map(|created| created.stat),
            }
        }
    }

    /// Asks for all parents at once, and returns the result of the direct parent. Results further
    /// up do not count: the caller may lack the right to create znodes there, if they exist.
    async fn create_parents(&self, path: &str, options: &CreateOptions) -> Result<(), Error> {
        let parent = options.for_parents();
        let root = Self {
            chroot: "".into(),
            ..self.clone()
        };
        let path = self.created_path(path, options)?;
        let ends = path.match_indices('/').skip(1);
        let answers: Vec<_> = ends
            .map(|(end, _)| root.create(path.get(..end).unwrap_or(&path), b"", &parent))
            .collect();
        let mut outcome = Ok(());
        for answer in answers {
            outcome = match answer.await {
                Err(error) if !error.is(ErrorCode::NodeExists) => Err(error),
                _ => Ok(()),
            };
        }
        outcome
    }

    /// Deletes a znode and everything below it, also znodes that others create there meanwhile. The
    /// znode need not exist. A call that fails or is dropped may have deleted some znodes; repeat
    /// it to delete the rest. The call goes on as long as others create znodes there without a pause, so limit its time.
    ///
    /// # Errors
    ///
    /// `NoAuth`, and those of a lost connection.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::CreateOptions;
    ///
    /// let options = CreateOptions::persistent();
    /// client.create_with_parents("/app/cache/a/b", b"", &options).await?;
    /// client.delete_subtree("/app/cache").await?;
    /// assert!(client.get_children("/app").await?.0.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn delete_subtree(&self, path: &str) -> Result<(), Error> {
        loop {
            let mut is_done = true;
            let all = self.subtree(path).await?;
            for portion in all.rchunks(PORTION) {
                let deletions = portion.iter().rev().map(|path| self.delete(path, None));
                for deletion in deletions.collect::<Vec<_>>() {
                    match deletion.await {
                        Err(error) if error.is(ErrorCode::NotEmpty) => is_done = false,
                        Err(error) if !error.is(ErrorCode::NoNode) => return Err(error),
                        _ => {}
                    }
                }
            }
            if is_done {
                return Ok(());
            }
        }
    }

    /// Lists the paths of a znode and everything below it, parents before children.
    async fn subtree(&self, path: &str) -> Result<Vec<String>, Error> {
        let mut all = vec![path.to_owned()];
        let mut next = 0;
        while let Some(rest @ [_, ..]) = all.get(next..) {
            let portion = rest.iter().take(PORTION);
            let lists: Vec<_> = portion
                .map(|path| (path.clone(), self.get_children(path)))
                .collect();
            next += lists.len();
            for (parent, list) in lists {
                match list.await {
                    Ok((names, _)) => all.extend(names.iter().map(|name| join(&parent, name))),
                    Err(error) if error.is(ErrorCode::NoNode) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(all)
    }
}
