//! Tests of remote clients.

use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn world_with_slow_clients(seed: u64) -> World<Toy> {
    world(seed, Flaw::None, SimOptions { clients: DurationRange::millis(1, 50), ..SimOptions::calm(2) })
}

/// Returns all events that arrive within a duration.
fn arrivals(world: &mut World<Toy>, time: Duration) -> Vec<Arrival<Toy>> {
    let end = world.now() + time;
    let mut all = Vec::new();
    while world.now() < end {
        world.run_until_news(end).expect("the toy is right");
        all.extend(world.take_arrivals());
        world.take_notices();
    }

    all
}

fn replied_position(arrival: &Arrival<Toy>) -> Option<u64> {
    match arrival.what {
        ConnectionEvent::Reply(position) => Some(position),
        ConnectionEvent::Refused | ConnectionEvent::Closed => None,
    }
}

#[test]
fn a_connection_delays_but_keeps_its_order() {
    for_each_seed(0..20, |seed| {
        let mut world = world_with_slow_clients(seed);
        let client = world.connect(N1);
        (1..=30).for_each(|value| world.request_as(client, value * 10));

        let all = arrivals(&mut world, Duration::from_secs(2));
        let positions: Vec<u64> = all.iter().filter_map(replied_position).collect();
        assert_eq!(positions, (1..=30).collect::<Vec<_>>(), "one answer each, in order");
        assert_eq!(world.durable(N1), (1..=30).map(|value| value * 10).collect::<Vec<_>>(), "asked in order");
        assert!(all.iter().all(|arrival| arrival.at >= Duration::from_millis(2)), "bytes travelled in no time");
        assert!(all.windows(2).all(|pair| pair[0].at <= pair[1].at), "time went backwards");
        assert!(all.iter().all(|arrival| (arrival.client, arrival.node) == (client, N1)));
        Ok(())
    });
}

#[test]
fn connections_do_not_wait_for_each_other() {
    let mut world = world_with_slow_clients(5);
    let clients: Vec<ClientId> = (0..20).map(|_| world.connect(N1)).collect();
    clients.iter().for_each(|&client| world.request_as(client, client.0));

    let order: Vec<ClientId> =
        arrivals(&mut world, Duration::from_secs(1)).iter().map(|arrival| arrival.client).collect();
    assert_eq!(order.len(), 20);
    assert_ne!(order, clients, "all delays are equal");
}

#[test]
fn a_node_that_is_down_refuses_and_one_that_dies_closes() {
    let mut world = world_with_slow_clients(1);
    let early = world.connect(N1);
    let late = world.connect(N2);
    world.request_as(early, 1);
    assert_eq!(arrivals(&mut world, Duration::from_millis(300)).len(), 1, "the answer");

    world.crash(N2, Crash::Kill);
    world.crash(N1, Crash::Kill);
    let refused = world.connect(N1);
    world.request_as(refused, 2);

    let received = arrivals(&mut world, Duration::from_millis(300));
    let closed =
        |client| received.iter().filter(|a| a.client == client && matches!(a.what, ConnectionEvent::Closed)).count();
    assert_eq!((closed(early), closed(late)), (1, 1), "{received:?}");

    let refusals: Vec<ClientId> = received
        .iter()
        .filter(|arrival| matches!(arrival.what, ConnectionEvent::Refused))
        .map(|arrival| arrival.client)
        .collect();

    assert_eq!(refusals, [refused]);
    world.restart(N1);
    [early, refused].into_iter().for_each(|client| world.request_as(client, 3));
    assert!(arrivals(&mut world, Duration::from_millis(300)).is_empty(), "a connection that is over was used");
    assert_eq!(world.durable(N1), [1]);
}

#[test]
fn answers_arrive_before_the_death_notice() {
    for_each_seed(0..20, |seed| {
        let mut world = world_with_slow_clients(seed);
        let client = world.connect(N1);
        world.request_as(client, 1);
        world.run_until(Duration::from_secs(1), "an answer leaves", |world| world.durable(N1) == [1])?;
        world.crash(N1, Crash::PowerLoss);

        let received = arrivals(&mut world, Duration::from_secs(1));
        assert!(matches!(
            received[..],
            [Arrival { what: ConnectionEvent::Reply(1), .. }, Arrival { what: ConnectionEvent::Closed, .. }]
        ));
        Ok(())
    });
}

#[test]
fn requests_before_a_disconnect_arrive_and_get_no_replies() {
    let mut world = world_with_slow_clients(1);
    let client = world.connect(N1);
    world.request_as(client, 1);
    world.disconnect(client);
    world.request_as(client, 2);
    assert!(arrivals(&mut world, Duration::from_secs(1)).is_empty());
    assert_eq!(world.durable(N1), [1]);

    world.crash(N1, Crash::Kill);
    assert!(arrivals(&mut world, Duration::from_secs(1)).is_empty());
}

#[test]
fn a_paused_node_takes_connections_and_answers_when_it_goes_on() {
    let mut world = world_with_slow_clients(1);
    world.pause(N1);
    let client = world.connect(N1);
    world.request_as(client, 1);
    assert!(arrivals(&mut world, Duration::from_secs(1)).is_empty());

    world.resume(N1);
    assert_eq!(
        arrivals(&mut world, Duration::from_secs(1)).iter().filter_map(replied_position).collect::<Vec<_>>(),
        [1]
    );
}

#[test]
fn news_end_the_run_and_without_news_the_limit_does() {
    let mut world = world_with_slow_clients(1);
    world.run_until_news(Duration::from_secs(1)).expect("the toy is right");
    let notices = world.take_notices();
    assert!(matches!(notices[..], [(at, N1, ReplicaEvent::Leading { epoch: 1 })] if at == world.now()), "{notices:?}");

    world.pause(N1);
    world.run_until_news(Duration::from_secs(1)).expect("the toy is right");
    assert_eq!(world.now(), Duration::from_secs(1));

    let client = world.connect(N2);
    world.crash(N2, Crash::Kill);
    world.run_until_news(Duration::from_secs(9)).expect("the toy is right");
    assert!(
        matches!(world.take_arrivals()[..], [Arrival { client: c, what: ConnectionEvent::Refused, .. }] if c == client)
    );
}

#[test]
fn replies_wait_for_a_client_that_does_not_read() {
    let mut world = world_with_slow_clients(1);
    let [slow, other] = [N1; 2].map(|node| world.connect(node));
    world.stop_reading(slow);
    [slow, slow, other].into_iter().for_each(|client| world.request_as(client, 1));

    let received =
        |world: &mut World<Toy>| Vec::from_iter(arrivals(world, Duration::from_secs(1)).iter().map(|it| it.client));
    assert_eq!(received(&mut world), [other]);

    world.resume_reading(slow);
    assert_eq!(received(&mut world), [slow, slow]);
}
