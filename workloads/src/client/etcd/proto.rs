//! The API's types and clients, generated from `nodes/etcd/proto/` by `make proto`.

include!("api/etcd.rs");
