//! One connection of either client.

use anyhow::{Result, ensure};
use zookeeper_client::{Acls, CreateMode};

use crate::cluster::System;

const VALUE: [u8; 100] = [b'v'; 100];

#[derive(Clone)]
pub enum Client {
    Etcd(Box<etcd_client::KvClient>),
    ZooKeeper(zookeeper_client::Client),
}

impl Client {
    pub async fn connect(system: System, address: &str) -> Result<Client> {
        Ok(match system {
            System::Raft | System::Etcd => {
                Client::Etcd(Box::new(etcd_client::Client::connect([address], None).await?.kv_client()))
            }
            System::Zab | System::ZooKeeper => Client::ZooKeeper(zookeeper_client::Client::connect(address).await?),
        })
    }

    pub async fn create(&mut self, key: &str) -> Result<()> {
        let Client::ZooKeeper(client) = self else { return self.write(key).await };
        client.create(key, &VALUE, &CreateMode::Persistent.with_acls(Acls::anyone_all())).await?;
        Ok(())
    }

    pub async fn write(&mut self, key: &str) -> Result<()> {
        match self {
            Client::Etcd(client) => Ok(client.put(key, VALUE, None).await.map(drop)?),
            Client::ZooKeeper(client) => Ok(client.set_data(key, &VALUE, None).await.map(drop)?),
        }
    }

    /// Reads as each client does by default: linearizably from etcd's API, and locally from ZooKeeper's.
    pub async fn read(&mut self, key: &str) -> Result<()> {
        match self {
            Client::Etcd(client) => ensure!(client.get(key, None).await?.count() == 1),
            Client::ZooKeeper(client) => ensure!(client.get_data(key).await?.0 == VALUE),
        }
        Ok(())
    }
}
