//! What faults do to connections. Healthy sockets are compared with those of Linux in the crate's `tests/`.

use grudge_linux::net::{LinkConditions, address};
use nix::libc;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A connection from the first of two nodes to the second.
struct Pair {
    net: Network,
    client: SocketId,
    server: SocketId,
}

impl Pair {
    fn new(seed: u64) -> Pair {
        let mut net = Network::new(2, seed);
        let place = SocketAddr::from((address(1), 80));

        let listener = net.open(1, Family::Ipv4, Protocol::Tcp);
        net.bind(listener, place, false).expect("the port is free");
        net.listen(listener, 1).expect("it is bound");

        let client = net.open(0, Family::Ipv4, Protocol::Tcp);
        assert_eq!(net.connect(client, place), Err(Errno::EINPROGRESS));
        run(&mut net, SECOND);

        let (server, _) = net.accept(listener);
        Pair { net, client, server }
    }

    fn cut(&mut self) {
        self.net.wires.cut = [(0, 1), (1, 0)].into();
    }

    fn set(&mut self, level: i32, name: i32, value: i32) {
        self.net.set_option(self.client, level, name, value.to_le_bytes().to_vec()).expect("it is an option");
    }
}

/// Lets so much time pass.
fn run(net: &mut Network, length: Duration) {
    let end = net.now + length;
    while let Some(next) = net.next_time().filter(|next| *next < end) {
        net.advance_to(next);
    }
    net.advance_to(end);
}

#[test]
fn a_stream_arrives_whole_over_a_bad_link() {
    for seed in 0..20 {
        let Pair { mut net, client, server } = Pair::new(seed);
        let bad = LinkConditions { loss: 15, duplicate: 20, late: 20, corrupt: 5, ..LinkConditions::default() };
        net.wires.conditions = [((0, 1), bad.clone()), ((1, 0), bad)].into();

        let sent: Vec<u8> = (0..1_000_000_u32).map(|index| (index % 251) as u8).collect();
        for piece in sent.chunks(7_000) {
            net.write(client, piece);
        }
        net.close(client);

        let mut received = Vec::new();
        loop {
            assert!(net.now < 3_600 * SECOND, "seed {seed}: only {} bytes have arrived", received.len());
            match net.peek(server, 50_000) {
                Ok(bytes) if bytes.is_empty() => break,
                Ok(bytes) => {
                    net.consume(server, bytes.len());
                    received.extend(bytes);
                }
                Err(error) => {
                    assert_eq!(error, Errno::EAGAIN, "seed {seed}");
                    run(&mut net, SECOND / 100);
                }
            }
        }
        assert!(received == sent, "seed {seed}");
    }
}

#[test]
fn after_a_partition_data_waits_for_the_next_retransmission() {
    let mut pair = Pair::new(1);
    pair.cut();
    let Pair { mut net, client, server } = pair;

    // It is sent again after 0.2, 0.6, 1.4, 3, 6.2 and 12.6 s.
    net.write(client, b"old");
    run(&mut net, 7 * SECOND);
    net.wires.cut.clear();
    net.write(client, b"new");

    run(&mut net, 5 * SECOND);
    assert_eq!(net.peek(server, 10), Err(Errno::EAGAIN));
    run(&mut net, SECOND);
    assert_eq!(net.peek(server, 10), Ok(b"oldnew".to_vec()));
}

#[test]
fn a_user_timeout_ends_a_connection_whose_data_is_not_acknowledged() {
    let mut pair = Pair::new(1);
    pair.set(libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT, 2_500);
    pair.cut();
    let Pair { mut net, client, .. } = pair;

    net.write(client, b"lost");
    run(&mut net, 2 * SECOND);
    assert_eq!(net.peek(client, 1), Err(Errno::EAGAIN));
    run(&mut net, SECOND);
    assert_eq!(net.peek(client, 1), Err(Errno::ETIMEDOUT));
}

#[test]
fn keep_alive_ends_an_idle_connection_only_if_its_peer_is_silent() {
    let mut pair = Pair::new(1);
    pair.set(libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1);
    for name in [libc::TCP_KEEPIDLE, libc::TCP_KEEPINTVL, libc::TCP_KEEPCNT] {
        pair.set(libc::IPPROTO_TCP, name, 2);
    }

    run(&mut pair.net, 60 * SECOND);
    assert_eq!(pair.net.peek(pair.client, 1), Err(Errno::EAGAIN));

    pair.cut();
    run(&mut pair.net, 9 * SECOND);
    assert_eq!(pair.net.peek(pair.client, 1), Err(Errno::ETIMEDOUT));
}

#[test]
fn the_peer_of_an_unplugged_host_learns_of_it_only_by_sending() {
    let Pair { mut net, client, server } = Pair::new(1);
    net.unplug(1);
    net.close(server);

    run(&mut net, 10 * SECOND);
    assert_eq!(net.peek(client, 1), Err(Errno::EAGAIN));

    net.write(client, b"hello");
    run(&mut net, SECOND);
    assert_eq!(net.peek(client, 1), Err(Errno::ECONNRESET));
}

#[test]
fn nothing_is_left_of_a_connection_that_one_side_has_closed_behind_a_partition() {
    let mut pair = Pair::new(1);
    pair.cut();
    let Pair { mut net, client, .. } = pair;

    net.close(client);
    run(&mut net, 600 * SECOND);
    assert!(!net.sockets.contains_key(&client));
    assert_eq!(net.next_time(), None);
}

#[test]
fn a_multicast_reaches_the_members_that_are_not_cut_off() {
    let mut net = Network::new(4, 1);
    let group = SocketAddr::from(([239, 1, 2, 3], 9));
    let sockets = [0, 1, 2, 3].map(|host| net.open(host, Family::Ipv4, Protocol::Udp));
    for socket in sockets {
        net.bind(socket, group, false).expect("the port is free");
    }
    for member in &sockets[..3] {
        net.set_option(*member, libc::IPPROTO_IP, libc::IP_ADD_MEMBERSHIP, vec![0; 8]).expect("it is an option");
    }

    net.wires.cut = [(0, 2)].into();
    net.send_datagram(sockets[0], None, Some(group), b"hello".to_vec()).expect("it is sent");
    run(&mut net, SECOND);
    assert_eq!(sockets.map(|socket| net.unread_bytes(socket)), [5, 5, 0, 0]);
}

#[test]
fn a_slow_link_is_about_as_fast_as_on_linux() {
    let Pair { mut net, client, server } = Pair::new(0);
    let slow = LinkConditions { delay: Duration::from_millis(150), ..LinkConditions::default() };
    net.wires.conditions = [((0, 1), slow.clone()), ((1, 0), slow)].into();

    let began = net.now;
    let mut unsent = 8_000_000;
    let mut unread = unsent;

    while unread > 0 {
        let room = net.room_to_write(client).unwrap_or(0).min(unsent);
        net.write(client, &vec![0; room]);
        unsent -= room;

        run(&mut net, Duration::from_millis(1));
        let arrived = net.unread_bytes(server);
        net.consume(server, arrived);
        unread -= arrived;
    }

    // Linux takes 3.4 to 3.9 s, most of them for its slow start.
    assert!((2.0..7.0).contains(&(net.now - began).as_secs_f64()), "{:?}", net.now - began);
}

#[test]
fn a_second_small_write_waits_for_a_delayed_acknowledgement() {
    for (has_no_delay, arrived_at_once) in [(0, 1), (1, 2)] {
        let mut pair = Pair::new(0);
        pair.set(libc::IPPROTO_TCP, libc::TCP_NODELAY, has_no_delay);
        let Pair { mut net, client, server } = pair;

        // A server that has answered at once is expected to do so again.
        for sender in [client, server] {
            net.write(sender, b"x");
            run(&mut net, SECOND / 100);
        }
        net.consume(server, 1);

        net.write(client, b"a");
        net.write(client, b"b");
        run(&mut net, SECOND / 100);
        assert_eq!(net.unread_bytes(server), arrived_at_once);

        run(&mut net, SECOND / 20);
        assert_eq!(net.unread_bytes(server), 2);
    }
}
