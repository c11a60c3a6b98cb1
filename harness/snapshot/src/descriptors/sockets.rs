//! Unix sockets. The sockets of a world's network are such, too, and are never connected in the kernel.

use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, chown};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use grudge_linux::net::{UnixSocket, unix_sockets};
use nix::libc;
use socket2::{Domain, SockAddr, SockRef, Socket, Type};

use crate::container::{ContainerId, Containers};

/// The bits of [`UnixSocket::shutdown`].
const SHUTDOWNS: [(u8, Shutdown); 2] = [(1, Shutdown::Read), (2, Shutdown::Write)];

/// The Unix sockets in the networks of all containers.
pub(super) struct Census(Vec<(ContainerId, UnixSocket)>);

impl Census {
    pub(super) fn take(containers: &Containers) -> Result<Census> {
        let mut all = Vec::new();
        for container in containers.all() {
            let sockets = container.visit(|| unix_sockets().context("cannot list the Unix sockets"))?;
            all.extend(sockets.into_iter().map(|socket| (container.id(), socket)));
        }
        Ok(Census(all))
    }

    fn find(&self, inode: u64) -> Option<&(ContainerId, UnixSocket)> {
        self.0.iter().find(|(_, socket)| socket.inode == inode)
    }
}

pub(super) struct SavedSocket {
    container: ContainerId,
    kind: Type,
    state: State,
    options: Options,
    /// The bytes that it has not read.
    waiting: Vec<u8>,
    shutdown: u8,
}

enum State {
    Unused,
    /// It has this inode as its peer, which may have been closed. The names of both are not restored.
    Connected(u64),
    Bound {
        address: Box<SockAddr>,
        /// Absent for a name that is abstract.
        file: Option<Box<Metadata>>,
        /// Present if it listens.
        backlog: Option<u32>,
    },
}

struct Options {
    passes_credentials: bool,
    read_timeout: Option<Duration>,
    write_timeout: Option<Duration>,
    send_buffer: usize,
}

impl SavedSocket {
    pub(super) fn read(copy: &OwnedFd, inode: u64, census: &Census, containers: &Containers) -> Result<SavedSocket> {
        let socket = SockRef::from(copy);
        let kind = socket.r#type()?;

        // A socket is listed only in the network in which it was made, which may have no process left.
        let (container, listed) = census.find(inode).context("it has a socket that no container knows")?;
        let address = socket.local_addr()?;

        let state = match listed.peer {
            Some(peer) => {
                ensure!(kind != Type::DGRAM || socket.peer_addr()?.is_unnamed(), "it sends datagrams to a Unix socket");
                ensure!(peer != 0 || listed.shutdown != 0, "it has a connection that is not accepted yet");
                State::Connected(peer)
            }
            None if address.is_unnamed() => State::Unused,
            None => {
                let file = match address.as_pathname() {
                    Some(path) if path.is_relative() => bail!("it has a Unix socket at a relative path"),
                    Some(path) => Some(containers.get(*container).visit(|| Ok(path.symlink_metadata()?))?),
                    None => None,
                };

                ensure!(file.iter().all(|it| it.file_type().is_socket()), "the file of a Unix socket was replaced");
                State::Bound { address: Box::new(address), file: file.map(Box::new), backlog: listed.backlog }
            }
        };

        Ok(SavedSocket {
            container: *container,
            kind,
            waiting: if listed.backlog.is_none() { peek(&socket, kind)? } else { Vec::new() },
            state,
            options: Options::of(&socket)?,
            shutdown: listed.shutdown,
        })
    }

    pub(super) fn peer(&self) -> Option<u64> {
        if let State::Connected(peer) = self.state { Some(peer) } else { None }
    }

    /// Makes it again. Returns it with its peer, if it is connected.
    pub(super) fn create(&self, containers: &Containers) -> Result<(Socket, Option<Socket>)> {
        // A socket belongs to the network in which it is made, and a later census looks for it there.
        containers.get(self.container).visit(|| match &self.state {
            State::Unused => Ok((Socket::new(Domain::UNIX, self.kind, None)?, None)),
            State::Connected(_) => {
                Ok(Socket::pair(Domain::UNIX, self.kind, None).map(|(own, peer)| (own, Some(peer)))?)
            }
            State::Bound { address, file, backlog } => {
                let socket = Socket::new(Domain::UNIX, self.kind, None)?;
                bind(&socket, address, file.as_deref())?;

                backlog.iter().try_for_each(|backlog| socket.listen(backlog.cast_signed()))?;
                Ok((socket, None))
            }
        })
    }

    /// Sends it the bytes that it had not read.
    pub(super) fn refill(&self, peer: &Socket) -> Result<()> {
        if !self.waiting.is_empty() {
            let sent = peer.send_with_flags(&self.waiting, libc::MSG_DONTWAIT)?;
            ensure!(sent == self.waiting.len(), "a Unix socket has no room for the bytes that it had");
        }
        Ok(())
    }

    /// Gives the new socket its options, once all bytes are sent.
    pub(super) fn complete(&self, socket: &Socket) -> Result<()> {
        let Options { passes_credentials, read_timeout, write_timeout, send_buffer } = self.options;
        socket.set_passcred(passes_credentials)?;
        socket.set_read_timeout(read_timeout)?;
        socket.set_write_timeout(write_timeout)?;

        // The kernel doubles the size that it is given (socket(7)).
        if socket.send_buffer_size()? != send_buffer {
            socket.set_send_buffer_size(send_buffer / 2)?;
        }

        for (_, direction) in SHUTDOWNS.into_iter().filter(|(bit, _)| self.shutdown & bit != 0) {
            socket.shutdown(direction)?;
        }
        Ok(())
    }
}

/// Returns the bytes that wait in a socket, and leaves them there.
fn peek(socket: &Socket, kind: Type) -> Result<Vec<u8>> {
    let flags = libc::MSG_PEEK | libc::MSG_DONTWAIT;
    if kind != Type::STREAM {
        let is_empty = match socket.recv_with_flags(&mut [MaybeUninit::uninit()], flags) {
            Err(error) => error.kind() != ErrorKind::Interrupted,
            Ok(length) => length == 0,
        };
        ensure!(is_empty, "messages wait in a Unix socket");
        return Ok(Vec::new());
    }

    let mut bytes = vec![0; rustix::io::ioctl_fionread(socket)? as usize];
    if !bytes.is_empty() {
        let flags = nix::sys::socket::MsgFlags::from_bits_retain(flags);
        let length = nix::sys::socket::recv(std::os::fd::AsRawFd::as_raw_fd(socket), &mut bytes, flags)?;
        ensure!(length == bytes.len(), "bytes of several senders wait in a Unix socket");
    }
    Ok(bytes)
}

/// Gives a socket its name. The kernel always makes a new file for that, which gets the rights of the old one.
fn bind(socket: &Socket, address: &SockAddr, file: Option<&Metadata>) -> Result<()> {
    let Some((path, file)) = address.as_pathname().zip(file) else { return Ok(socket.bind(address)?) };

    fs::remove_file(path)?;
    socket.bind(address)?;
    chown(path, Some(file.uid()), Some(file.gid()))?;
    Ok(fs::set_permissions(path, file.permissions())?)
}

impl Options {
    fn of(socket: &Socket) -> Result<Options> {
        Ok(Options {
            passes_credentials: socket.passcred()?,
            read_timeout: socket.read_timeout()?,
            write_timeout: socket.write_timeout()?,
            send_buffer: socket.send_buffer_size()?,
        })
    }
}
