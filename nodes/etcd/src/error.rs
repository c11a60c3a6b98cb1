//! The gRPC code of each error. The texts are those of [`Error`].

use grudge_nodes_core::replica::roster::ChangeRefusal;
use grudge_nodes_core::runtime::driver::Stopped;
use grudge_nodes_raft::kv::api::Error;
use tonic::{Code, Status};

/// Returns the gRPC status with which etcd reports an error.
#[must_use]
pub fn status(error: Error) -> Status {
    let code = match error {
        Error::NoLeader | Error::LeaderChanged | Error::Timeout => Code::Unavailable,
        Error::Compacted | Error::FutureRevision | Error::LeaseTtlTooLarge => Code::OutOfRange,
        Error::EmptyKey
        | Error::KeyNotFound
        | Error::ValueProvided
        | Error::LeaseProvided
        | Error::DuplicateKey
        | Error::TooManyOps
        | Error::TxnTooCostly
        | Error::RequestTooLarge => Code::InvalidArgument,
        Error::LeaseNotFound => Code::NotFound,
        Error::LeaseExists => Code::FailedPrecondition,
        Error::NoSpace | Error::TooManyAlarms => Code::ResourceExhausted,
        Error::Corrupt => Code::DataLoss,

        Error::Members(ChangeRefusal::Unsupported) => Code::Unimplemented,
        Error::Members(ChangeRefusal::NotFound) => Code::NotFound,
        Error::Members(ChangeRefusal::InvalidAddresses) => Code::InvalidArgument,
        Error::Members(ChangeRefusal::TooManyRequests) => Code::ResourceExhausted,
        Error::Members(_) => Code::FailedPrecondition,
    };
    Status::new(code, error.to_string())
}

/// Returns the error of a call during which the replica stopped: its outcome is unknown.
pub(super) fn stopped(_: Stopped) -> Status {
    Status::unavailable("etcdserver: server stopped")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients of etcd decide by the code and the text whether to retry.
    #[test]
    fn errors_have_the_codes_and_texts_that_clients_know() {
        let table = [
            (Error::NoLeader, Code::Unavailable, "etcdserver: no leader"),
            (Error::LeaderChanged, Code::Unavailable, "etcdserver: leader changed"),
            (Error::Timeout, Code::Unavailable, "etcdserver: request timed out"),
            (Error::Compacted, Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted"),
            (Error::FutureRevision, Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision"),
            (Error::EmptyKey, Code::InvalidArgument, "etcdserver: key is not provided"),
            (Error::KeyNotFound, Code::InvalidArgument, "etcdserver: key not found"),
            (Error::ValueProvided, Code::InvalidArgument, "etcdserver: value is provided"),
            (Error::LeaseProvided, Code::InvalidArgument, "etcdserver: lease is provided"),
            (Error::DuplicateKey, Code::InvalidArgument, "etcdserver: duplicate key given in txn request"),
            (Error::TooManyOps, Code::InvalidArgument, "etcdserver: too many operations in txn request"),
            (Error::RequestTooLarge, Code::InvalidArgument, "etcdserver: request is too large"),
            (Error::LeaseNotFound, Code::NotFound, "etcdserver: requested lease not found"),
            (Error::LeaseExists, Code::FailedPrecondition, "etcdserver: lease already exists"),
            (Error::LeaseTtlTooLarge, Code::OutOfRange, "etcdserver: too large lease TTL"),
        ];

        for (error, code, text) in table {
            let status = status(error);
            assert_eq!((status.code(), status.message()), (code, text), "{error:?}");
        }
    }
}
