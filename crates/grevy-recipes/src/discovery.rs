//! Service discovery: the instances of a service, and whether they are healthy. Source: Curator's
//! `ServiceDiscovery` (curator-x-discovery), which has the same layout and JSON.
//!
//! 1. Each instance has an ephemeral znode `<base>/<service>/<id>`, with its address as JSON.
//! 2. An instance that is not healthy says so there (`enabled`).
//! 3. Users of the service keep a [`TreeCache`] of the instances.
//!
//! **Session loss.** When an instance's session ends, its znode goes. Users may find a lost
//! instance for up to its session timeout, and have to try another one. An instance must register
//! again in a new session. Users without a connection keep the instances that they knew last.
//!
//! **Cost.** One write for each registration and each change of health. Users have the cost of a
//! [`TreeCache`].

use crate::group::{Group, Membership};
use crate::node_cache::NodeData;
use crate::parents::{child, name, parent};
use crate::patience::names_below;
use crate::tree_cache::TreeCache;
use grevy_client::{Client, Error};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Services below a base path: instances register, and users find them. It works together with
/// Curator's `ServiceDiscovery` at the same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::{Discovery, Instance};
///
/// let discovery = Discovery::new(&client, "/services");
/// let here = Instance::new("search", "host-7", "10.0.0.7", 8080);
/// let mut registration = discovery.register(here).await?;
/// registration.set_enabled(false).await?;
///
/// let mut search = discovery.watch("search").await?;
/// for instance in search.instances().filter(|instance| instance.is_enabled) {
///     println!("{}:{:?}", instance.address, instance.port);
/// }
/// # registration.set_enabled(true).await?;
/// search.next().await?;
/// # assert!(search.instances().all(|instance| instance.is_enabled));
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct Discovery {
    client: Client,
    base: String,
}

/// An instance of a service.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::{Discovery, Instance};
///
/// let discovery = Discovery::new(&client, "/services");
/// let mut here = Instance::new("search", "host-7", "10.0.0.7", 8080);
/// here.ssl_port = Some(8443);
/// here.payload = serde_json::json!({ "zone": "b" });
/// let registration = discovery.register(here).await?;
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone, PartialEq)]
pub struct Instance {
    /// Name of the service.
    pub service: String,
    /// Id, which no other instance of the service has.
    pub id: String,
    /// Name or address of the host.
    pub address: String,
    /// Port of the service.
    pub port: Option<u16>,
    /// Port of the service for TLS.
    pub ssl_port: Option<u16>,
    /// Further data for users of the service. Curator's users in Java expect an object with a
    /// `@class`.
    pub payload: Value,
    /// Time of the registration, in ms since 1970.
    pub registered_ms: i64,
    /// Whether the instance is healthy.
    pub is_enabled: bool,
}

/// The registration of an instance. Dropping it removes the instance.
#[derive(Debug)]
#[must_use = "dropping it removes the registration"]
pub struct Registration {
    membership: Membership,
    instance: Instance,
}

/// The instances of a service, which the caller keeps up to date with [`next`](Self::next).
#[derive(Debug)]
pub struct ServiceView {
    tree: TreeCache,
    instances: BTreeMap<String, Instance>,
}

impl Discovery {
    /// Creates a handle for the services below a path, whose znodes need not exist.
    pub fn new(client: &Client, base: &str) -> Self {
        Self {
            client: client.clone(),
            base: base.to_owned(),
        }
    }

    /// Registers an instance, so that users find it. Waits while another session has registered the
    /// same id.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Discovery, Instance};
    ///
    /// let discovery = Discovery::new(&client, "/services");
    /// let here = Instance::new("search", "host-7", "10.0.0.7", 8080);
    /// let registration = discovery.register(here).await?;
    /// assert_eq!(discovery.services().await?, ["search"]);
    /// registration.unregister().await?;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn register(&self, instance: Instance) -> Result<Registration, Error> {
        let group = Group::new(&self.client, &child(&self.base, &instance.service));
        let membership = group.join(&instance.id, &instance.to_json()).await?;
        Ok(Registration {
            membership,
            instance,
        })
    }

    /// Lists the names of all services that have or had instances.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Discovery;
    ///
    /// for service in Discovery::new(&client, "/services").services().await? {
    ///     println!("{service}");
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn services(&self) -> Result<Vec<String>, Error> {
        let mut names = names_below(&self.client, &self.base).await?;
        names.sort();
        Ok(names)
    }

    /// Follows the instances of a service.
    ///
    /// # Errors
    ///
    /// As those of [`TreeCache::start`].
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Discovery, Instance};
    ///
    /// let discovery = Discovery::new(&client, "/services");
    /// # let here = Instance::new("search", "host-7", "10.0.0.7", 8080);
    /// # let registration = discovery.register(here).await?;
    /// let search = discovery.watch("search").await?;
    /// let ids: Vec<_> = search.instances().map(|instance| &instance.id).collect();
    /// # assert_eq!(ids, ["host-7"]);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn watch(&self, service: &str) -> Result<ServiceView, Error> {
        let tree = TreeCache::start(&self.client, &child(&self.base, service)).await?;
        let nodes = tree.nodes();
        let instances = nodes.filter_map(|(path, node)| {
            let instance = read_instance(tree.root(), path, node)?;
            Some((path.to_owned(), instance))
        });
        Ok(ServiceView {
            instances: instances.collect(),
            tree,
        })
    }
}

impl Registration {
    /// Sets whether the instance is healthy.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoNode` if somebody has deleted the registration.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Discovery, Instance};
    ///
    /// let discovery = Discovery::new(&client, "/services");
    /// let here = Instance::new("search", "host-7", "10.0.0.7", 8080);
    /// let mut registration = discovery.register(here).await?;
    /// // The instance is too busy for more requests.
    /// registration.set_enabled(false).await?;
    /// let search = discovery.watch("search").await?;
    /// assert!(search.instances().all(|instance| !instance.is_enabled));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn set_enabled(&mut self, is_enabled: bool) -> Result<(), Error> {
        self.instance.is_enabled = is_enabled;
        self.membership.set_data(&self.instance.to_json()).await
    }

    /// Returns the membership behind the registration, which has its doubts and its token.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Removes the registration, and waits for that.
    ///
    /// # Errors
    ///
    /// As those of [`Hold::release`](crate::Hold::release).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Discovery, Instance};
    ///
    /// let discovery = Discovery::new(&client, "/services");
    /// let here = Instance::new("search", "host-7", "10.0.0.7", 8080);
    /// let registration = discovery.register(here).await?;
    /// registration.unregister().await?;
    /// assert_eq!(discovery.watch("search").await?.instances().count(), 0);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn unregister(self) -> Result<(), Error> {
        self.membership.leave().await
    }
}

impl ServiceView {
    /// Returns the instances as last seen, including those that are not healthy.
    pub fn instances(&self) -> impl Iterator<Item = &Instance> {
        self.instances.values()
    }

    /// Waits until the instances have changed. Can be cancelled without losing anything.
    ///
    /// # Errors
    ///
    /// As those of [`TreeCache::next`].
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Discovery, Instance};
    ///
    /// let discovery = Discovery::new(&client, "/services");
    /// let mut search = discovery.watch("search").await?;
    /// # let here = Instance::new("search", "host-7", "10.0.0.7", 8080);
    /// # let registration = discovery.register(here).await?;
    /// search.next().await?;
    /// println!("{} instances now", search.instances().count());
    /// # assert_eq!(search.instances().count(), 1);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn next(&mut self) -> Result<(), Error> {
        loop {
            let path = self.tree.next().await?.into_path();
            if self.refresh(path) {
                return Ok(());
            }
        }
    }

    /// Brings in all changes that are known now. After an error or a cancellation, the view may
    /// lack some of them for good.
    pub(crate) async fn catch_up(&mut self) -> Result<(), Error> {
        let mut changed = BTreeSet::new();
        self.tree.catch_up(&mut changed).await?;
        for path in changed {
            self.refresh(path);
        }
        Ok(())
    }

    /// Takes the instance at a path from the tree; returns whether it has changed.
    fn refresh(&mut self, path: String) -> bool {
        let node = self.tree.get(&path);
        let now = node.and_then(|node| read_instance(self.tree.root(), &path, node));
        let before = match now.clone() {
            Some(instance) => self.instances.insert(path, instance),
            None => self.instances.remove(&path),
        };
        before != now
    }
}

/// Returns `None` for the service's own znode, and for data that is not an instance.
fn read_instance(root: &str, path: &str, node: &NodeData) -> Option<Instance> {
    if parent(path) != Some(root) {
        return None;
    }
    Instance::from_json(name(path), &node.data)
}

impl Instance {
    /// Creates an instance that is healthy and has no payload.
    pub fn new(service: &str, id: &str, address: &str, port: u16) -> Self {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let now = now.map_or(0, |since| since.as_millis());
        Self {
            service: service.to_owned(),
            id: id.to_owned(),
            address: address.to_owned(),
            port: Some(port),
            ssl_port: None,
            payload: Value::Null,
            registered_ms: i64::try_from(now).unwrap_or(i64::MAX),
            is_enabled: true,
        }
    }

    pub(crate) fn to_json(&self) -> Vec<u8> {
        let json = json!({
            "name": self.service,
            "id": self.id,
            "address": self.address,
            "port": self.port,
            "sslPort": self.ssl_port,
            "payload": self.payload,
            "registrationTimeUTC": self.registered_ms,
            "serviceType": "DYNAMIC",
            "uriSpec": null,
            "enabled": self.is_enabled,
        });
        json.to_string().into_bytes()
    }

    /// Reads an instance. Older versions of Curator leave `enabled` out.
    fn from_json(id: &str, bytes: &[u8]) -> Option<Self> {
        let json: Value = serde_json::from_slice(bytes).ok()?;
        let text = |key: &str| Some(json.get(key)?.as_str()?.to_owned());
        let port = |key: &str| u16::try_from(json.get(key)?.as_u64()?).ok();
        Some(Self {
            service: text("name")?,
            id: text("id").unwrap_or_else(|| id.to_owned()),
            address: text("address").unwrap_or_default(),
            port: port("port"),
            ssl_port: port("sslPort"),
            payload: json.get("payload").cloned().unwrap_or_default(),
            registered_ms: json
                .get("registrationTimeUTC")
                .and_then(Value::as_i64)
                .unwrap_or_default(),
            is_enabled: json.get("enabled").and_then(Value::as_bool).unwrap_or(true),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_are_read_as_they_were_written() {
        let mut instance = Instance::new("search", "7", "::1", 80);
        instance.is_enabled = false;
        instance.payload = json!({"zone": "b"});
        assert_eq!(
            Instance::from_json("7", &instance.to_json()),
            Some(instance)
        );
    }

    /// The text is what curator-x-discovery writes by default.
    #[test]
    fn instances_without_the_enabled_field_are_healthy() {
        let text = br#"{"name":"s","id":"1","address":"h","port":1,"sslPort":null,"payload":null,
            "registrationTimeUTC":5,"serviceType":"DYNAMIC","uriSpec":null}"#;
        let instance = Instance::from_json("1", text).expect("an instance");
        assert!(instance.is_enabled);
        assert_eq!((instance.port, instance.ssl_port), (Some(1), None));
        assert_eq!(Instance::from_json("1", b"10.0.0.1"), None);
    }
}
