use std::time::Duration;

use super::*;

/// A server that sends this frame, whatever it is asked.
struct Repeating(Bytes);

impl ClientSession for Repeating {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, _: Duration) {}
}

impl FrameApi for Repeating {
    async fn dial(&mut self, _: Slot, _: usize) -> Result<(), ZooKeeperError> {
        Ok(())
    }

    async fn send(&mut self, _: Slot, _: Effect, _: &[BytesMut]) -> Result<(), ZooKeeperError> {
        Ok(())
    }

    async fn receive(&mut self, _: Slot, _: Effect) -> Result<Bytes, ZooKeeperError> {
        Ok(self.0.clone())
    }

    fn hang_up(&mut self, _: Slot) {}
}

/// Returns the outcome of a write and a second request, if the first reply is this error for the second.
async fn outcome_with_early(error: ErrorCode) -> Outcome {
    let (second_xid, zxid) = (2_i32, 0_i64);
    let frame = [&second_xid.to_be_bytes()[..], &zxid.to_be_bytes(), &error.0.to_be_bytes()].concat();

    let batch = Batch { slot: Slot::A, requests: vec![Request::CloseSession, Request::WhoAmI] };
    WholeApi::default().exchange(&mut Repeating(frame.into()), &batch).await.unwrap_or_else(Outcome::from)
}

#[tokio::test]
async fn the_refusal_of_an_unknown_request_may_overtake_a_reply() {
    assert_eq!(outcome_with_early(ErrorCode::UNIMPLEMENTED).await, Outcome::info("unimplemented"));
}

#[tokio::test]
async fn no_other_refusal_may_overtake_a_reply() {
    assert_eq!(outcome_with_early(ErrorCode::NO_NODE).await, Outcome::info("bad-reply"));
}
