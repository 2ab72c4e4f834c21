//! Common part of locks, semaphores and elections. Contenders queue up with ephemeral sequential
//! znodes, and each watches only the znode that it waits for.

use crate::hold::Hold;
use crate::parents::{child, name};
use crate::patience::{names_below, patient, until_changed};
use crate::sequence::{Contender, Layout, contenders};
use grevy_client::{Client, CreateOptions, Error};

/// One queue of contenders.
#[derive(Debug, Clone)]
pub(crate) struct Contest {
    pub client: Client,
    pub path: String,
    /// Markers, one of which comes before the number in each contender's name.
    pub markers: &'static [&'static str],
    pub layout: Layout,
}

/// State of a contender.
pub(crate) enum Turn {
    /// It is the contender's turn.
    Now,
    /// The contender has to wait for the znode of this name.
    Behind(String),
    /// The contender's znode is gone.
    Gone,
}

impl Contest {
    /// Queues up as a new contender.
    pub async fn enter(&self, name: &str, data: &[u8]) -> Result<Hold, Error> {
        let options = CreateOptions::ephemeral().sequential();
        Hold::create(&self.client, &self.path, self.layout, name, data, &options).await
    }

    /// Returns the state of a contender. `blocks` gets the contenders before it, in their order,
    /// and returns the last one that it must wait for.
    pub async fn turn(
        &self,
        hold: &Hold,
        blocks: &(impl Fn(&[Contender]) -> Option<&Contender> + Sync),
    ) -> Result<Turn, Error> {
        let contenders = self.contenders().await?;
        let own = name(hold.path());
        let Some(index) = contenders
            .iter()
            .position(|contender| contender.name == own)
        else {
            return Ok(Turn::Gone);
        };
        let before = contenders.get(..index).unwrap_or_default();
        Ok(match blocks(before) {
            None => Turn::Now,
            Some(contender) => Turn::Behind(contender.name.clone()),
        })
    }

    /// Queues up, and waits for the turn. Dropping the future leaves the queue.
    pub async fn win(
        &self,
        name: &str,
        data: &[u8],
        blocks: impl Fn(&[Contender]) -> Option<&Contender> + Sync,
    ) -> Result<Hold, Error> {
        'enter: loop {
            let hold = self.enter(name, data).await?;
            loop {
                match self.turn(&hold, &blocks).await? {
                    Turn::Now => return Ok(hold),
                    Turn::Behind(name) => {
                        until_changed(&self.client, &child(&self.path, &name)).await?;
                    }
                    // Somebody deleted the znode: back to the end of the queue.
                    Turn::Gone => continue 'enter,
                }
            }
        }
    }

    /// Queues up, and leaves the queue if it is not the contender's turn at once.
    pub async fn try_win(
        &self,
        name: &str,
        data: &[u8],
        blocks: impl Fn(&[Contender]) -> Option<&Contender> + Sync,
    ) -> Result<Option<Hold>, Error> {
        let hold = self.enter(name, data).await?;
        match self.turn(&hold, &blocks).await? {
            Turn::Now => Ok(Some(hold)),
            Turn::Behind(_) | Turn::Gone => hold.release().await.map(|()| None),
        }
    }

    /// Lists all contenders, in their order.
    pub async fn contenders(&self) -> Result<Vec<Contender>, Error> {
        let names = names_below(&self.client, &self.path).await?;
        self.in_order(names).await
    }

    /// Returns the contenders among these children, in their order. May leave out those that are gone by now.
    pub async fn in_order(&self, names: Vec<String>) -> Result<Vec<Contender>, Error> {
        let listed = contenders(names, self.markers);
        if !listed.iter().any(Contender::is_beyond_counter) {
            return Ok(listed);
        }
        let look_at_all = || {
            let look = |it: &Contender| self.client.exists(&child(&self.path, &it.name));
            let looks: Vec<_> = listed.iter().map(look).collect();
            async {
                let mut births = Vec::new();
                for look in looks {
                    births.push(look.await?.map(|stat| stat.czxid));
                }
                Ok(births)
            }
        };
        let births = patient(&self.client, look_at_all).await?;
        let all = births.into_iter().zip(listed);
        let mut present: Vec<_> = all.filter(|(born, _)| born.is_some()).collect();
        present.sort_by_key(|(born, _)| *born);
        Ok(present.into_iter().map(|(_, it)| it).collect())
    }
}
