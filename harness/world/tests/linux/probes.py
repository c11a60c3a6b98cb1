"""Small programs that print what they see of the kernel. Usage: probes.py NAME, in an empty folder."""

import ctypes
import errno
import fcntl
import itertools
import mmap
import os
import resource
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

ALL_EVENTS = select.POLLIN | select.POLLOUT | select.POLLRDHUP

IS_ARM64 = os.uname().machine == "aarch64"


def show(label, action):
    try:
        print(label, action())
    except OSError as error:
        print(label, errno.errorcode.get(error.errno, type(error).__name__))


def events(descriptor, awaited=0):
    """Returns the events of a descriptor, once it has one of the awaited ones."""
    poll = select.poll()
    if awaited:
        poll.register(descriptor, awaited)
        poll.poll()
    poll.register(descriptor, ALL_EVENTS)
    return [found for _, found in poll.poll(0)]


def pair():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = socket.create_connection(listener.getsockname())
        return client, listener.accept()[0]


def closed_port(kind):
    """Returns an address that refuses, and the socket that keeps others from taking it."""
    holder = socket.socket(socket.AF_INET, kind)
    holder.bind(("127.0.0.1", 0))
    if kind == socket.SOCK_DGRAM:
        holder.connect(holder.getsockname())
    return holder.getsockname(), holder


def tcp_orderly_end():
    client, server = pair()
    client.sendall(b"hello")
    client.shutdown(socket.SHUT_WR)
    print(events(server, select.POLLRDHUP), events(client))
    print(server.recv(2, socket.MSG_PEEK), server.recv(9), server.recv(9))
    show("write after shutdown", lambda: client.send(b"x"))
    server.sendall(b"bye")
    server.close()
    print(events(client, select.POLLRDHUP), client.recv(9), client.recv(9))


def tcp_reset():
    client, server = pair()
    client.sendall(b"unread")
    events(server, select.POLLIN)
    server.close()
    print(events(client, select.POLLERR))
    for _ in range(2):
        show("read", lambda: client.recv(9))
    show("write", lambda: client.send(b"x"))
    show("peer", client.getpeername)

    client, server = pair()
    server.close()
    events(client, select.POLLIN)
    show("first write", lambda: client.send(b"x"))
    print(events(client, select.POLLERR))
    show("second write", lambda: client.send(b"x"))

    client, server = pair()
    server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    server.close()
    show("after linger", lambda: client.recv(9))


def tcp_connect():
    address, _holder = closed_port(socket.SOCK_STREAM)
    show("blocking", lambda: socket.socket().connect(address))

    client = socket.socket()
    print(events(client))
    show("read", lambda: client.recv(1))
    client.setblocking(False)
    show("nonblocking", lambda: client.connect(address))
    print(events(client, select.POLLOUT), [client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) for _ in range(2)])

    client, _server = pair()
    show("again", lambda: client.connect(address))
    show("listen", client.listen)


def tcp_bind():
    first = socket.create_server(("127.0.0.1", 0))
    show("same", lambda: socket.create_server(first.getsockname()))
    show("foreign", lambda: socket.socket().bind(("192.0.2.1", 0)))
    show("twice", lambda: first.bind(("127.0.0.1", 0)))
    first.setblocking(False)
    show("accept", first.accept)

    shared = socket.create_server(("127.0.0.1", 0), reuse_port=True)
    show("shared", lambda: socket.create_server(shared.getsockname(), reuse_port=True).close())
    print([first.getsockopt(socket.SOL_SOCKET, name) for name in (socket.SO_TYPE, socket.SO_ACCEPTCONN)])


def tcp_back_pressure():
    client, server = pair()
    client.setblocking(False)
    sent = 0
    try:
        while sent < 1 << 30:
            sent += client.send(bytes(1 << 16))
    except BlockingIOError:
        print("full")

    received = 0
    while received < sent:
        received += len(server.recv(1 << 20))
    print(received == sent, events(client, select.POLLOUT))

    client.setblocking(True)
    threading.Thread(target=client.sendall, args=[bytes(8 << 20)]).start()
    print(len(server.recv(8 << 20, socket.MSG_WAITALL)))
    server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("qq", 0, 20_000))
    show("timeout", lambda: server.recv(1))


def udp():
    address, _holder = closed_port(socket.SOCK_DGRAM)
    one, other = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
    one.bind(("127.0.0.1", 0))
    show("no peer", lambda: other.send(b"x"))
    show("too long", lambda: other.sendto(bytes(70_000), one.getsockname()))
    for message in (b"truncated", b"", b"whole"):
        other.sendto(message, one.getsockname())
    data, _, flags, sender = one.recvmsg(4)
    print(data, flags, sender[1] == other.getsockname()[1], one.recv(9), one.recv(9))

    other.connect(address)
    other.send(b"x")
    show("refused", lambda: other.recv(1))


def udp_disconnect():
    for chosen in (None, ("0.0.0.0", 0), ("127.0.0.1", 0)):
        own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        if chosen:
            own.bind(chosen)
        own.connect(("127.0.0.1", 9))
        print(ctypes.CDLL(None).connect(own.fileno(), bytes(16), 16), own.getsockname())
        own.sendto(b"", ("127.0.0.1", 9))
        print(own.getsockname()[0], own.getsockname()[1] > 0)

    print(("0.0.0.0", 80) in [found[4] for found in socket.getaddrinfo(None, 80, flags=socket.AI_PASSIVE)])


def socket_tables():
    def row(table, own):
        inode = os.readlink(f"/proc/self/fd/{own.fileno()}")[8:-1]
        with open(f"/proc/net/{table}") as rows:
            fields = next(row.split() for row in rows if row.split()[9] == inode)
        address, port = fields[1].split(":")
        return address, int(port, 16) == own.getsockname()[1], fields[2].split(":")[0], fields[3]

    client, server = pair()
    print(row("tcp", socket.create_server(("127.0.0.1", 0))), row("tcp", client))
    client.close()
    events(server, select.POLLRDHUP)
    print(row("tcp", server))

    mailbox = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    mailbox.bind(("", 0))
    print(row("udp", mailbox))


def numbers_of_sockets_and_pipes():
    listener = socket.create_server(("127.0.0.1", 0))
    for descriptor in listener.fileno(), os.pipe()[0]:
        number, link = os.fstat(descriptor).st_ino, f"/proc/self/fd/{descriptor}"
        print(os.stat(link).st_ino == number, os.readlink(link).replace(str(number), "its number"))


def epoll():
    for mode in (0, select.EPOLLET, select.EPOLLONESHOT):
        client, server = pair()
        instance = select.epoll()
        instance.register(server, select.EPOLLIN | mode)
        seen = []
        for _ in range(2):
            client.send(b"xy")
            events(server, select.POLLIN)
            seen += [len(instance.poll(0)), len(instance.poll(0))]
            server.recv(9)
        print(mode, seen)

    show("twice", lambda: instance.register(server))
    show("unknown", lambda: instance.modify(client, select.EPOLLIN))
    show("file", lambda: instance.register(os.open(__file__, os.O_RDONLY)))

    # An entry lasts for as long as any descriptor of its file.
    instance.modify(server, select.EPOLLOUT)
    copy = server.dup()
    server.close()
    outer = select.epoll()
    outer.register(instance, select.EPOLLIN)
    print(len(instance.poll(0)), len(outer.poll(0)))
    copy.close()
    print(len(instance.poll(0)), len(outer.poll(0)))


def pipes():
    reading, writing = os.pipe()
    threading.Thread(target=lambda: (os.write(writing, bytes(1 << 20)), os.close(writing))).start()
    with open(reading, "rb") as stream:
        print(len(stream.read()), events(stream))

    reading, writing = os.pipe()
    os.close(reading)
    show("no reader", lambda: os.write(writing, b"x"))

    counter = os.eventfd(2, os.EFD_SEMAPHORE | os.EFD_NONBLOCK)
    for _ in range(3):
        show("eventfd", lambda: os.eventfd_read(counter))


def filling_streams():
    """A stream takes writes long after it has ceased to be ready for them."""
    reading, writing = os.pipe()
    print(sum(os.write(writing, bytes(100)) for _ in range(630)), events(writing))

    one, other = socket.socketpair()
    print(sum(one.send(b"hello") for _ in range(100)), socket.send_fds(one, [b"x"], [reading]))

    threading.Timer(0.01, other.makefile("rb").read, [1_501]).start()
    credentials = (socket.SOL_SOCKET, socket.SCM_CREDENTIALS, struct.pack("iII", os.getpid(), os.getuid(), os.getgid()))
    print(sum(one.sendmsg([b"x"], [credentials]) for _ in range(1_000)))


def sender_of_a_burst():
    one, other = socket.socketpair(type=socket.SOCK_DGRAM)
    other.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    sizes = [5_000] + 150 * [1]
    threading.Thread(target=lambda: [one.send(bytes(size)) for size in sizes]).start()
    time.sleep(0.05)
    print({struct.unpack_from("i", other.recvmsg(1, 99)[1][0][2])[0] == os.getpid() for _ in sizes})


def wait_for_all():
    one, other = socket.socketpair()
    threading.Thread(target=lambda: (one.sendall(bytes(500_000)), one.close())).start()
    print([len(other.recvmsg(300_000, 99, socket.MSG_WAITALL)[0]) for _ in range(3)])

    one, other = socket.socketpair()
    threading.Timer(0.01, socket.send_fds, [one, [b"descriptors end it"], [1]]).start()
    print(other.recvmsg(99, 99, socket.MSG_WAITALL)[0])

    one, other = socket.socketpair(type=socket.SOCK_SEQPACKET)
    one.send(b"short")
    print(other.recv(99, socket.MSG_WAITALL))

    client, server = pair()
    client.send(b"ab")
    threading.Timer(0.01, client.send, [b"cd"]).start()
    print(server.recv(4, socket.MSG_PEEK | socket.MSG_WAITALL))


def wait_for_all_beside_credentials():
    one, other = socket.socketpair()
    other.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    one.send(b"ab")
    threading.Timer(0.01, one.send, [b"cd"]).start()
    print(other.recv(4, socket.MSG_WAITALL))


def sender_of_a_long_write():
    one, other = socket.socketpair()
    other.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    threading.Thread(target=lambda: (one.sendall(bytes(900_000)), one.close())).start()

    senders = set()
    while (message := other.recvmsg(50_000, 99))[0]:
        senders.add(struct.unpack_from("i", message[1][0][2])[0] == os.getpid())
    print(senders)


def interrupted_wait_for_all():
    client, server = pair()
    client.send(b"ab")
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.02, 0.02)
    print([server.recvmsg(4, 99, flags | socket.MSG_WAITALL) for flags in (socket.MSG_PEEK, 0)])
    signal.setitimer(signal.ITIMER_REAL, 0)


def reset_during_wait_for_all():
    client, server = pair()
    client.send(b"ab")
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    threading.Timer(0.01, client.close).start()
    for _ in range(2):
        show("read", lambda: server.recv(4, socket.MSG_WAITALL))


def lost_socket():
    client, server = pair()
    sender, receiver = socket.socketpair()
    socket.send_fds(sender, [b"x"], [server.fileno()])
    server.close()
    print(events(client))
    receiver.close()
    print(client.recv(9))


def passed_socket():
    client, server = pair()
    parent, child = socket.socketpair()
    socket.send_fds(parent, [b"x"], [server.fileno()])
    server.close()
    if os.fork() == 0:
        child.recvmsg(1, 99, socket.MSG_PEEK)
        os.write(socket.recv_fds(child, 1, 1)[1][0], b"from the child")
        os._exit(0)
    print(client.recv(99), client.recv(99))


def signals():
    def interrupt(*_):
        raise InterruptedError(errno.EINTR, "")

    signal.signal(signal.SIGALRM, interrupt)
    client, _server = pair()
    waits = (lambda: time.sleep(60), lambda: client.recv(1), lambda: select.select([client], [], []), signal.pause)
    for wait in waits:
        show("interrupted", lambda wait=wait: (signal.setitimer(signal.ITIMER_REAL, 0.05), wait()))

    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    print(signal.sigtimedwait([signal.SIGUSR1], 0.01))
    threading.Timer(0.01, os.kill, [os.getpid(), signal.SIGUSR1]).start()
    print(signal.sigwaitinfo([signal.SIGUSR1]).si_pid == os.getpid(), signal.sigpending())


def children():
    print(subprocess.run(["sh", "-c", "echo a | tr a b; exit 3"], capture_output=True, check=False))
    for number in (signal.SIGTERM, signal.SIGKILL):
        child = subprocess.Popen(["sleep", "60"])
        print(child.poll())
        child.send_signal(number)
        print(child.wait())
    show("none left", os.wait)
    show("no program", lambda: subprocess.run(["./missing"], check=False))


def wait_without_a_description():
    """The C library waits like this if `posix_spawn` cannot execute its program."""
    child = os.fork()
    if child == 0:
        time.sleep(0.05)
        os._exit(0)

    print(ctypes.CDLL(None).waitid(os.P_PID, child, None, os.WEXITED))
    show("none left", os.wait)


def stopped_child():
    child = os.fork()
    if child == 0:
        os.kill(os.getpid(), signal.SIGSTOP)
        time.sleep(60)

    seen = os.waitid(os.P_PID, child, os.WSTOPPED | os.WNOWAIT)
    print(seen.si_pid == child, seen.si_code, seen.si_status)
    print(os.waitpid(-1, os.WUNTRACED)[1], os.waitpid(child, os.WUNTRACED | os.WNOHANG))
    for number in (signal.SIGCONT, signal.SIGKILL):
        os.kill(child, number)
        print(os.waitpid(child, os.WCONTINUED)[1])


def semaphore_under_two_names():
    def mapped(name):
        return ctypes.byref(ctypes.c_char.from_buffer(mmap.mmap(os.open(name, os.O_RDWR), 64)))

    with open("first", "wb") as file:
        file.write(bytes(64))
    os.link("first", "second")

    libc = ctypes.CDLL(None)
    own = mapped("first")
    libc.sem_init(own, 1, 0)

    # The child stays, since its end would wake all who wait for a word that has changed.
    child = os.fork()
    if child == 0:
        time.sleep(0.01)
        libc.sem_post(mapped("second"))
        signal.pause()
    print(libc.sem_wait(own))
    os.kill(child, signal.SIGKILL)


def inotify():
    closed_after_writing, attributes = 8, 4
    libc = ctypes.CDLL(None)
    queue = libc.inotify_init()
    libc.inotify_add_watch(queue, b".", closed_after_writing | attributes)

    file = os.open("a", os.O_CREAT | os.O_WRONLY)
    for action in (lambda: os.fchmod(file, 0o600), lambda: os.close(file)):
        threading.Timer(0.01, action).start()
        print(struct.unpack_from("iI", os.read(queue, 99))[1])


def timers():
    start = time.monotonic()
    time.sleep(0.02)
    print(select.select([], [], [], 0.02), threading.Event().wait(0.02), time.monotonic() - start >= 0.06)

    end = time.process_time() + 0.002
    while time.process_time() < end:
        pass

    print(signal.alarm(100), signal.alarm(0), signal.getitimer(signal.ITIMER_REAL))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
    signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
    print([signal.sigwait([signal.SIGALRM]) for _ in range(3)])


def timers_of_cpu_time():
    for timer, number in ((signal.ITIMER_VIRTUAL, signal.SIGVTALRM), (signal.ITIMER_PROF, signal.SIGPROF)):
        taken = []
        signal.signal(number, lambda number, _, taken=taken: taken.append(number))
        signal.setitimer(timer, 0.05)

        time.sleep(0.2)
        print(taken, signal.getitimer(timer)[0] > 0)

        while not taken:
            time.monotonic()
        print(taken, signal.getitimer(timer))


def profile():
    """Most samples must fall into the computation, and not into the call before it."""
    def compute():
        for _ in range(2_000):
            pass

    samples = []
    signal.signal(signal.SIGPROF, lambda _, frame: samples.append(frame.f_code.co_name))
    signal.setitimer(signal.ITIMER_PROF, 0.001, 0.001)

    while len(samples) < 20:
        time.process_time()
        compute()
    signal.setitimer(signal.ITIMER_PROF, 0)
    print(samples.count("compute") >= 5)


def cpu_time_of_another_thread():
    finished = threading.Event()
    sleeper = threading.Thread(target=finished.wait)
    sleeper.start()

    while time.thread_time() < 0.1:
        pass
    print(time.clock_gettime(time.pthread_getcpuclockid(sleeper.ident)) < 0.05)
    finished.set()


def mapping_of_the_vdso():
    libc = ctypes.CDLL(None)
    libc.getauxval.restype = ctypes.c_ulong
    start = libc.getauxval(33)

    with open("/proc/self/maps") as maps:
        print([(line.startswith(f"{start:x}-"), line.split()[1:]) for line in maps if "[vdso]" in line or "memfd" in line])


def pages_after_a_fork():
    """Redis asks this on arm64, where some kernels have lost such pages."""
    page = mmap.mmap(-1, 1, mmap.MAP_PRIVATE)
    page.write(b"x")
    address = ctypes.addressof(ctypes.c_char.from_buffer(page))
    if os.fork():
        os.wait()
        return

    with open("/proc/self/smaps") as lines:
        for name, *values in map(str.split, lines):
            if not name.endswith(":"):
                start, end = (int(bound, 16) for bound in name.split("-"))
            elif name == "Shared_Dirty:" and start <= address < end:
                print(values[0] != "0")


def long_calls():
    """The kernel needs so long for these that their thread seems to spin."""
    length = 400 << 20
    source = os.open("sparse", os.O_CREAT | os.O_RDWR)
    os.truncate(source, length)
    print(os.sendfile(os.memfd_create("copy"), source, 0, length))
    print(os.readv(os.open("/dev/zero", os.O_RDONLY), [mmap.mmap(-1, length)]))
    print(os.write(os.open("/dev/urandom", os.O_WRONLY), bytes(length // 4)))


def threads():
    lock, counts = threading.Lock(), [0]

    def count():
        for _ in range(200):
            with lock:
                before = counts[0]
                os.sched_yield()
                counts[0] = before + 1

    workers = [threading.Thread(target=count) for _ in range(4)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    print(counts)


def spin_lock():
    libc, lock = ctypes.CDLL(None), ctypes.byref(ctypes.c_int())
    libc.pthread_spin_init(lock, 0)
    libc.pthread_spin_lock(lock)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTRAP])

    def wait():
        libc.pthread_spin_lock(lock)
        print("taken", signal.pthread_sigmask(signal.SIG_BLOCK, []))

    waiter = threading.Thread(target=wait)
    waiter.start()
    time.sleep(0.2)
    print("released")
    libc.pthread_spin_unlock(lock)
    waiter.join()


LOW_ADDRESSES = itertools.count(0x7000_0000, 1 << 16)


def function(*types, x86_64=None, arm64=None, protection=mmap.PROT_READ | mmap.PROT_EXEC):
    """Returns a function with the machine code for this processor, at a low address."""
    code = bytes.fromhex(arm64 if IS_ARM64 else x86_64)
    libc = ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p

    wish = ctypes.c_void_p(next(LOW_ADDRESSES))
    address = libc.mmap(wish, len(code), mmap.PROT_WRITE, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, -1, ctypes.c_long(0))
    ctypes.memmove(address, code, len(code))
    libc.mprotect(ctypes.c_void_p(address), len(code), protection)
    return ctypes.CFUNCTYPE(ctypes.c_int, *types)(address)


def count_in_memory():
    """Counts in ways that leave the general registers and the flags as they are."""
    count_down = function(
        ctypes.c_void_p,
        # lock sub qword [rdi], 4096; jnz to that; ret
        x86_64="f048812f00100000 75f6 c3",
        # mov x1, -4096; stadd x1, [x0]; ldrb w2, [x0, 7]; cbz w2, to the second; ret
        arm64="e1ff8192 1f0021f8 021c4039 c2ffff34 c0035fd6",
    )
    left = ctypes.c_long(4096 * 40_000_000)
    count_down(ctypes.byref(left))
    print(left.value)

    count_up = function(
        ctypes.c_void_p,
        # movsd xmm0, [rdi]; addsd xmm0, [rdi + 8]; movsd [rdi], xmm0; ucomisd xmm0, [rdi + 16]; xorps xmm0, xmm0;
        # twelve times pause; jb to the first; ret
        x86_64="f20f1007 f20f584708 f20f1107 660f2e4710 0f57c0" + 12 * "f390" + "72d1 c3",
        # ldr d0, [x0]; ldr d1, [x0, 8]; fadd d0, d0, d1; str d0, [x0]; ldr d1, [x0, 16]; fcmp d0, d1; movi d0, 0;
        # b.lo to the first; ret
        arm64="000040fd 010440fd 0028611e 000000fd 010840fd 0020611e 00e4002f 23ffff54 c0035fd6",
    )
    numbers = (ctypes.c_double * 3)(0, 1, 30_000_000 if IS_ARM64 else 1_000_000)
    count_up(numbers)
    print(numbers[0])


def count_by_exclusive_stores():
    """Such a store fails after every single step, so that the loop would seem to be a cycle."""
    # ldxr x1, [x0]; sub x1, x1, 1; stxr w2, x1, [x0]; cbnz w2, to the first; cbnz x1, to the first; ret
    count_down = function(ctypes.c_void_p, arm64="017c5fc8 210400d1 017c02c8 a2ffff35 81ffffb5 c0035fd6")
    left = ctypes.c_long(20_000_000)
    count_down(ctypes.byref(left))
    print(left.value)


def spin_by_exclusive_stores():
    # mov w1, 1; ldaxr w2, [x0]; stxr w3, w1, [x0]; cbnz w3, to the second; cbnz w2, to the second; ret
    take = function(ctypes.c_void_p, arm64="21008052 02fc5f88 017c0388 c3ffff35 a2ffff35 c0035fd6")
    lock = ctypes.c_int(1)
    threading.Timer(0.01, setattr, [lock, "value", 0]).start()
    take(ctypes.byref(lock))
    print(lock.value)


def count_until_an_exclusive_store():
    # mov w1, 1; ldaxr w2, [x0]; add x4, x4, 1; cbnz w2, to the second; stxr w3, w1, [x0]; cbnz w3, to the second; ret
    take = function(ctypes.c_void_p, arm64="21008052 02fc5f88 84040091 c2ffff35 017c0388 83ffff35 c0035fd6")
    lock = ctypes.c_int(1)
    threading.Timer(0.1, setattr, [lock, "value", 0]).start()

    began = time.monotonic()
    take(ctypes.byref(lock))
    assert time.monotonic() - began < 1, "the lock was free long before"


def ticks_of_a_sleep():
    # rdtsc; ret. Or: mrs x0, cntvct_el0; ret
    read_counter = function(x86_64="0f31 c3", arm64="40e03bd5 c0035fd6")
    before = read_counter()
    time.sleep(0.5)
    print(round((read_counter() - before) % 2**32, -7))


def counter_in_code_that_is_only_executable():
    function(x86_64="0f31 c3", arm64="40e03bd5 c0035fd6", protection=mmap.PROT_EXEC)()
    print("read")


def counter_in_code_that_is_not_executable():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if os.fork() == 0:
        # The instruction is the last of its page, so that only it can fault. Behind it lies a `ret` that may be executed.
        page = mmap.PAGESIZE
        read = bytes.fromhex("40e03bd5" if IS_ARM64 else "0f31")
        padding = "00" * (page - len(read)) + read.hex()
        start = ctypes.cast(function(x86_64=padding + "c3", arm64=padding + "c0035fd6"), ctypes.c_void_p).value
        ctypes.CDLL(None).mprotect(ctypes.c_void_p(start), page, 0)
        ctypes.CFUNCTYPE(None)(start + page - len(read))()
        os._exit(0)
    print(os.waitstatus_to_exitcode(os.wait()[1]))


def spin_in_code_that_is_only_executable():
    # cmp dword [rdi], 0; jnz to that; ret. Or: ldr w1, [x0]; cbnz w1, to that; ret
    wait = function(ctypes.c_void_p, x86_64="833f00 75fb c3", arm64="010040b9 e1ffff35 c0035fd6", protection=mmap.PROT_EXEC)
    flag = ctypes.c_int(1)
    threading.Timer(0.01, setattr, [flag, "value", 0]).start()
    wait(ctypes.byref(flag))
    print(flag.value)


def count_in_upper_half_of_vector():
    # vzeroall; vmovupd ymm1, [rdi]; vmovupd ymm2, [rdi + 32]; then in a loop: vaddpd ymm0, ymm0, ymm1; twelve times pause;
    # vcmpnlepd ymm3, ymm0, ymm2; vptest ymm3, ymm3; jz to its first; vzeroupper; ret
    loop = "c5fd58c1" + 12 * "f390" + "c5fdc2da06 c4e27d17db 74d8"
    steps_and_limits = (ctypes.c_double * 8)(0, 0, 0, 1, 1, 1, 1, 1_000_000)
    function(ctypes.c_void_p, x86_64="c5fc77 c5fd100f c5fd105720" + loop + "c5f877 c3")(steps_and_limits)
    print("done")


def restore_flags():
    """Spends nearly all its time just before a `popf`, as Java does in the calls of its runtime."""
    # pushf; fifty times pause; popf; dec edi; jnz to the first; ret
    function(ctypes.c_int, x86_64="9c" + 50 * "f390" + "9d ffcf 7596 c3")(300_000)
    print("done")


def signals_beside_a_computation():
    signal.signal(signal.SIGTRAP, signal.SIG_IGN)
    sum(range(10_000_000))
    signal.raise_signal(signal.SIGTRAP)

    signal.signal(signal.SIGTRAP, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCONT])
    signal.raise_signal(signal.SIGCONT)
    sum(range(10_000_000))
    print(signal.sigpending())


def counter_beside_a_blocked_fault():
    # rdtsc; ret. Or: mrs x1, cntfrq_el0; mrs x1, cntvct_el0; ret
    read_counter = function(x86_64="0f31 c3", arm64="01e03bd5 41e03bd5 c0035fd6")
    signal.signal(signal.SIGSEGV, lambda *_: print("caught"))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGSEGV])
    read_counter()
    print(signal.pthread_sigmask(signal.SIG_SETMASK, []))
    signal.raise_signal(signal.SIGSEGV)

    for ignored in signal.SIGSEGV, signal.SIGTRAP:
        signal.signal(ignored, signal.SIG_IGN)
        read_counter()
        signal.raise_signal(ignored)
    print("ignored")


def poll_of_go():
    """Polls as Go's scheduler does: for 128 events, by an instruction at a low address."""
    epoll_pwait = function(
        ctypes.c_int,
        ctypes.c_char_p,
        ctypes.c_int,
        # xor r10, r10; xor r8, r8; xor r9, r9; mov eax, 281; syscall; ret
        x86_64="4d31d2 4d31c0 4d31c9 b819010000 0f05 c3",
        # mov x3, 0; mov x4, 0; mov x5, 0; mov x8, 22; svc 0; ret
        arm64="030080d2 040080d2 050080d2 c80280d2 010000d4 c0035fd6",
    )

    instance, found = select.epoll(), ctypes.create_string_buffer(16 * 128)
    counter, (reading, writing), (client, server) = os.eventfd(0), os.pipe(), pair()
    for descriptor in counter, reading, server:
        instance.register(descriptor, select.EPOLLIN | select.EPOLLET)

    def send():
        client.send(b"x")
        events(server, select.POLLIN)

    for change in os.getpid, lambda: os.eventfd_write(counter, 1), lambda: os.write(writing, b"x"), send:
        change()
        print([epoll_pwait(instance.fileno(), found, 128) for _ in range(2)])


def files():
    file = os.open("a", os.O_CREAT | os.O_RDWR | os.O_DSYNC)
    print(os.pwrite(file, b"late", 4), os.write(file, b"ab"), os.fsync(file), os.pread(file, 99, 0))
    print(os.pwritev(file, [b"cd"], 2, os.RWF_DSYNC), fcntl.fcntl(file, fcntl.F_GETFL) & os.O_DSYNC)
    with mmap.mmap(file, 8) as mapping:
        mapping[0] = ord("z")
        mapping.flush()
    os.link("a", "b")
    os.rename("a", "c")
    os.utime("b", (1, 2))
    print(sorted(os.listdir()), os.path.samefile("b", "c"), os.stat("c").st_mtime, os.fstat(file).st_nlink)
    os.truncate("c", 1)
    print(os.pread(file, 99, 0), os.stat("b").st_mtime > 2)

    os.makedirs("d/e")
    show("exists", lambda: os.open("b", os.O_CREAT | os.O_EXCL))
    show("not empty", lambda: os.rmdir("d"))
    show("over a folder", lambda: os.rename("b", "d"))
    show("fsync of a pipe", lambda: os.fsync(os.pipe()[1]))

    fcntl.flock(file, fcntl.LOCK_EX)
    other = os.open("c", os.O_RDWR)
    show("locked", lambda: fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB))
    threading.Timer(0.01, os.close, [file]).start()
    show("released", lambda: fcntl.flock(other, fcntl.LOCK_EX))


def sendfile_between_files():
    origin, target = (os.open(name, os.O_CREAT | os.O_RDWR) for name in "ab")
    os.write(origin, b"abcdef")
    print(os.sendfile(target, origin, 4, 2**30), os.sendfile(target, origin, None, 9))
    os.lseek(origin, 1, os.SEEK_SET)
    print(os.sendfile(target, origin, None, 2), os.read(origin, 9), os.pread(target, 9, 0))
    show("appending", lambda: os.sendfile(os.open("b", os.O_WRONLY | os.O_APPEND), origin, 0, 1))


def sendfile_to_a_slow_reader():
    data = bytes(range(251)) * 40_000
    origin = os.open("a", os.O_CREAT | os.O_RDWR)
    os.pwrite(origin, data, 0)

    for (sender, receiver), offset in ((pair(), 0), (socket.socketpair(), None)):
        reader = threading.Timer(0.05, lambda it: print(it.makefile("rb").read() == data), [receiver])
        reader.start()
        sent = os.sendfile(sender.fileno(), origin, offset, 1 << 30)
        sender.close()
        reader.join()
        print(sent, os.lseek(origin, 0, os.SEEK_CUR))


def copy_of_a_range():
    origin, target = (os.open(name, os.O_CREAT | os.O_RDWR) for name in "ab")
    os.write(origin, b"abcdef")
    print(os.copy_file_range(origin, target, 2**30, 4, 1), os.copy_file_range(origin, target, 9))
    print(os.copy_file_range(origin, target, 1, 0), os.read(target, 9))
    show("to a pipe", lambda: os.copy_file_range(origin, os.pipe()[1], 1, 0))


def statx_beside_stat():
    current_folder, without_sync, basic = -100, 0x4000, 0x7FF
    os.write(os.open("a", os.O_CREAT | os.O_WRONLY), b"abc")
    for path in (b"a", b"/dev/null"):
        found, known = ctypes.create_string_buffer(256), os.stat(path)
        print(ctypes.CDLL(None).syscall(NUMBERS["statx"], current_folder, path, without_sync, basic, found))

        print(struct.unpack_from("IIIH", found, 16), struct.unpack_from("II", found, 128))
        print(struct.unpack_from("QQ", found, 32) == (known.st_ino, known.st_size))
        print(struct.unpack_from("qI", found, 112) == divmod(known.st_mtime_ns, 10**9))
        print(os.makedev(*struct.unpack_from("II", found, 136)) == known.st_dev)


def files_without_a_name():
    one, other = (f"/proc/self/fd/{os.memfd_create('file')}" for _ in range(2))
    print(os.path.samestat(os.stat(one), os.fstat(os.open(one, os.O_RDONLY))), os.path.samefile(one, other))


def open_beneath():
    openat2, beneath, current_folder = 437, 8, -100
    libc = ctypes.CDLL(None, use_errno=True)
    how = struct.pack("QQQ", os.O_CREAT | os.O_WRONLY, 0o600, beneath)
    for path in (b"inside", b"/outside"):
        opened = libc.syscall(openat2, current_folder, path, how, ctypes.c_size_t(len(how)))
        print(errno.errorcode[ctypes.get_errno()] if opened < 0 else os.listdir())


# The calls that the C library does not make in this form, with their numbers.
OF_X86_64 = {
    "open": 2, "stat": 4, "lstat": 6, "poll": 7, "select": 23, "alarm": 37, "sendmsg": 46, "rename": 82, "mkdir": 83,
    "rmdir": 84, "creat": 85, "link": 86, "unlink": 87, "symlink": 88, "readlink": 89, "utime": 132, "futex": 202,
    "epoll_wait": 232, "utimes": 235, "mkdirat": 258, "futimesat": 261, "unlinkat": 263, "renameat": 264, "linkat": 265,
    "symlinkat": 266, "readlinkat": 267, "pselect6": 270, "ppoll": 271, "epoll_pwait": 281, "eventfd": 284,
    "preadv": 295, "pwritev": 296, "recvmmsg": 299, "sendmmsg": 307, "statx": 332,
}  # fmt: skip
OF_ARM64 = {
    "epoll_pwait": 22, "mkdirat": 34, "unlinkat": 35, "symlinkat": 36, "linkat": 37, "renameat": 38, "preadv": 69,
    "pwritev": 70, "pselect6": 72, "ppoll": 73, "readlinkat": 78, "futex": 98, "sendmsg": 211, "recvmmsg": 243,
    "sendmmsg": 269, "statx": 291,
}  # fmt: skip
NUMBERS = OF_ARM64 if IS_ARM64 else OF_X86_64


def call(name, *arguments):
    """Makes a system call, prints its result, and returns that. The C library stands in for one that arm64 lacks."""
    libc = ctypes.CDLL(None, use_errno=True)
    words = [ctypes.c_long(it) if isinstance(it, int) else it for it in arguments]

    result = libc.syscall(NUMBERS[name], *words) if name in NUMBERS else libc[name](*words)
    print(name, errno.errorcode[ctypes.get_errno()] if result < 0 else result)
    return result


def memory(layout, *values):
    return ctypes.create_string_buffer(struct.pack(layout, *values), struct.calcsize(layout))


def forms_of_transfers():
    data = memory("5s", b"hello")
    buffers = memory("PN", ctypes.addressof(data), 5)

    file = os.open("file", os.O_CREAT | os.O_RDWR)
    call("pwritev", file, buffers, 1, 3, 0)
    call("preadv", file, buffers, 1, 4, 0)
    print(data.raw, os.pwritev(file, [b"end"], 0, os.RWF_APPEND), os.pread(file, 20, 2))

    receiver = socket.socket(type=socket.SOCK_DGRAM)
    receiver.bind(("127.0.0.1", 0))
    sender = socket.socket(type=socket.SOCK_DGRAM)
    peer = memory("HH4s8x", socket.AF_INET, socket.htons(receiver.getsockname()[1]), bytes([127, 0, 0, 1]))
    message = memory("PIPNPNi4xI4x", ctypes.addressof(peer), 16, ctypes.addressof(buffers), 1, 0, 0, 0, 0)

    call("sendmsg", sender.fileno(), message, 0)
    call("sendmmsg", sender.fileno(), message, 1, 0)
    print(receiver.recvmsg(2)[:3])
    call("recvmmsg", receiver.fileno(), message, 1, 0, 0)
    print(struct.unpack("8xI36xi4xI4x", message.raw), peer.raw[4:8])


def forms_of_waits():
    counter = call("eventfd", 0, 0)
    instance = select.epoll()
    instance.register(counter, select.EPOLLIN)

    for _ in ("not ready", "ready"):
        entry = memory("ihh", counter, select.POLLIN, 0)
        event = memory("16x")
        call("poll", entry, 1, 1)
        call("ppoll", entry, 1, memory("qq", 0, 1000), 0, 8)
        call("select", counter + 1, memory("Q", 1 << counter), 0, 0, memory("qq", 0, 1000))
        call("pselect6", counter + 1, memory("Q", 1 << counter), 0, 0, memory("qq", 0, 1000), 0)
        call("epoll_wait", instance.fileno(), event, 1, 1)
        call("epoll_pwait", instance.fileno(), event, 1, 1, memory("Q", 0), 8)
        print(entry.raw, event.raw[:8])
        os.eventfd_write(counter, 1)

    call("alarm", 1000)
    print(signal.alarm(0) > 900)

    child = os.fork() or os._exit(3)
    print(os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT).si_status, os.wait4(child, 0)[1])


def forms_of_names():
    call("mkdir", b"folder", 0o755)
    folder = call("open", b"folder", os.O_RDONLY)
    call("creat", b"folder/a", 0o600)
    call("link", b"folder/a", b"folder/b")
    call("linkat", folder, b"b", folder, b"c", 0)
    call("symlink", b"a", b"folder/d")
    call("symlinkat", b"b", folder, b"e")
    call("rename", b"folder/c", b"folder/f")
    call("renameat", folder, b"f", folder, b"g")
    call("mkdirat", folder, b"h", 0o755)
    print(sorted(os.listdir("folder")))

    buffer = memory("144x")
    call("readlink", b"folder/d", buffer, 10)
    call("readlinkat", folder, b"e", buffer, 10)
    for name in ("stat", "lstat"):
        call(name, b"folder/d", buffer)
        print(struct.unpack_from("16xQI", buffer))

    for name, *arguments in [
        ("utime", b"folder/a", memory("2q", 1, 2)),
        ("utimes", b"folder/d", memory("4q", 3, 4, 5, 6)),
        ("futimesat", folder, b"b", memory("4q", 7, 8, 9, 10)),
    ]:
        call(name, *arguments)
        print(os.stat("folder/g").st_mtime_ns)

    call("unlink", b"folder/a")
    call("unlinkat", folder, b"h", 0)
    call("rmdir", b"folder/h")
    print(sorted(os.listdir("folder")))


def operations_of_futexes():
    wait, compare_and_requeue, wake_with_operation, wait_for_bits = 0, 4, 5, 9
    first = memory("i", 1)
    second = memory("i", 12)

    call("futex", first, wait, 2, 0)
    call("futex", first, wait, 1, memory("qq", 0, 1000))
    call("futex", first, wait_for_bits, 1, memory("qq", 1, 0), 0, 1)
    call("futex", first, wait_for_bits, 1, 0, 0, 0)
    call("futex", first, compare_and_requeue, 1, 1, second, 2)
    call("futex", first, compare_and_requeue, 1, 1, second, 1)

    for operation in (1, 2, 3, 4, 0, 5, 8 | 1):
        call("futex", first, wake_with_operation, 1, 1, second, ctypes.c_uint(operation << 28 | 5 << 12))
        print(struct.unpack("i", second))


def named_pipes():
    os.mkfifo("pipe")
    show("nobody reads", lambda: os.open("pipe", os.O_WRONLY | os.O_NONBLOCK))

    # Whichever end comes first waits. The writer is gone, and so is the name, before the reader has read.
    for delay_of_writer, delay_of_reader in [(0.05, 0), (0, 0.05)]:
        writer = subprocess.Popen(["sh", "-c", f"sleep {delay_of_writer}; echo hello >pipe; rm pipe"])
        time.sleep(delay_of_reader)
        with open("pipe") as reader:
            print(writer.wait(), reader.read())
        os.mkfifo("pipe")

    signal.signal(signal.SIGALRM, lambda *_: os.close(-1))
    signal.setitimer(signal.ITIMER_REAL, 0.05)
    show("interrupted", lambda: os.open("pipe", os.O_RDONLY))
    show("nobody reads any more", lambda: os.open("pipe", os.O_WRONLY | os.O_NONBLOCK))


def full_queues_of_unix_sockets():
    listener = socket.socket(socket.AF_UNIX)
    listener.bind("listener")
    listener.listen(0)
    first, second, impatient = (socket.socket(socket.AF_UNIX) for _ in range(3))
    first.connect("listener")

    impatient.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 0, 50_000))
    show("time limit", lambda: impatient.connect("listener"))
    threading.Timer(0.05, listener.accept).start()
    show("connect", lambda: second.connect("listener"))

    receiver, sender = (socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) for _ in range(2))
    receiver.bind("receiver")
    reader = threading.Timer(0.05, lambda: print(sum(len(receiver.recv(9)) for _ in range(1_000))))
    reader.start()
    for _ in range(1_000):
        sender.sendto(b"x", "receiver")
    reader.join()


def splices():
    client, server = pair()
    reader, writer = os.pipe()
    show("empty", lambda: os.splice(reader, client.fileno(), 9, flags=os.SPLICE_F_NONBLOCK))
    show("no pipe", lambda: os.splice(server.fileno(), client.fileno(), 9))

    threading.Timer(0.05, client.send, [b"hello"]).start()
    print(os.splice(server.fileno(), writer, 99), os.splice(reader, server.fileno(), 2), client.recv(9))

    file = os.open("file", os.O_RDWR | os.O_CREAT)
    print(os.splice(reader, file, 99), os.splice(file, writer, 99, offset_src=1), os.read(reader, 9))
    client.close()
    print(os.splice(server.fileno(), writer, 99))


def control_messages():
    packet_info, wants_hops, stamp = 8, 12, 29
    receiver, sender = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
    receiver.bind(("127.0.0.2", 0))
    receiver.setsockopt(socket.IPPROTO_IP, packet_info, 1)
    receiver.setsockopt(socket.IPPROTO_IP, wants_hops, 1)

    source = (socket.IPPROTO_IP, packet_info, struct.pack("i4s4x", 0, socket.inet_aton("127.0.0.3")))
    sender.sendmsg([b"x"], [source], 0, receiver.getsockname())
    *message, (address, _) = receiver.recvmsg(9, 256)
    print(message, address)

    receiver.setsockopt(socket.SOL_SOCKET, stamp, 1)
    sender.sendto(b"x", receiver.getsockname())
    _, [(_, kind, value)], flags, _ = receiver.recvmsg(9, socket.CMSG_SPACE(16))
    print(kind, abs(struct.unpack("ll", value)[0] - time.time()) < 60, flags)


def several_datagrams():
    libc = ctypes.CDLL(None)
    receiver, sender = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
    receiver.bind(("127.0.0.1", 0))
    sender.connect(receiver.getsockname())

    content = memory("8x")
    buffer = memory("PQ", ctypes.addressof(content), 8)
    messages = memory("16xPQ32x" * 4, *[ctypes.addressof(buffer), 1] * 4)
    wait_for_one = 0x10000
    print(libc.sendmmsg(sender.fileno(), messages, 3, 0), libc.recvmmsg(receiver.fileno(), messages, 4, wait_for_one, None))


def time_wait():
    for reuses, server_closes_first in [(False, True), (False, False), (True, True)]:
        listener, later = socket.socket(), socket.socket()
        for end in (listener, later):
            end.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, reuses)
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        address = listener.getsockname()

        ends = [socket.create_connection(address), listener.accept()[0]]
        first, second = reversed(ends) if server_closes_first else ends
        listener.close()
        first.close()
        second.recv(1)
        second.close()
        show("bind", lambda: later.bind(address))  # noqa: B023


def socket_options():
    client, _server = pair()
    show("read unknown", lambda: client.getsockopt(socket.SOL_SOCKET, 9_999))
    show("set unknown", lambda: client.setsockopt(socket.SOL_SOCKET, 9_999, 1))
    print(client.getsockopt(socket.IPPROTO_IP, socket.IP_TTL), client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))

    state, timeout, segment = struct.unpack("B7xI4xI", client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 20))
    print(state, timeout > 0, segment > 0)


def overruns_of_a_timer():
    libc = ctypes.CDLL(None)
    number = signal.SIGRTMIN + 3
    signal.pthread_sigmask(signal.SIG_BLOCK, [number])

    timer = ctypes.c_void_p()
    libc.timer_create(time.CLOCK_MONOTONIC, memory("8xi52x", number), ctypes.byref(timer))
    libc.timer_settime(timer, 0, memory("4l", 0, 250_000_000, 0, 1_000_000), None)
    time.sleep(0.51)

    signal.sigwait([number])
    print(libc.timer_getoverrun(timer) >= 2)


def stop_during_epoll():
    libc = ctypes.CDLL(None, use_errno=True)
    child = os.fork()
    if not child:
        epoll = select.epoll()
        libc.epoll_wait(epoll.fileno(), memory("12x"), 1, -1)
        os._exit(ctypes.get_errno())

    # The child may not wait yet.
    while (status := os.waitpid(child, os.WNOHANG)) == (0, 0):
        for sent in (signal.SIGSTOP, signal.SIGCONT):
            os.kill(child, sent)
            time.sleep(0.02)
    print(errno.errorcode[os.WEXITSTATUS(status[1])])


def interrupted_waits():
    libc = ctypes.CDLL(None, use_errno=True)
    child = subprocess.Popen(["sleep", "1000"])
    holder = os.open("lock", os.O_RDWR | os.O_CREAT)
    rival = os.open("lock", os.O_RDWR)
    fcntl.flock(holder, fcntl.LOCK_EX)

    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
    for wait in (lambda: libc.waitpid(child.pid, None, 0), lambda: libc.flock(rival, fcntl.LOCK_EX)):
        print(wait(), errno.errorcode[ctypes.get_errno()])

    signal.setitimer(signal.ITIMER_REAL, 0)
    child.kill()


def end_of_a_child_before_its_signal():
    libc = ctypes.CDLL(None, use_errno=True)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    child = os.spawnlp(os.P_NOWAIT, "sleep", "sleep", "0.05")
    print(libc.waitpid(child, None, 0) == child)


def states_of_processes():
    def state_of(process):
        with open(f"/proc/{process}/stat") as file:
            return file.read().rsplit(") ", 1)[1][0]

    child = subprocess.Popen(["sleep", "1000"])
    while state_of(child.pid) != "S":
        time.sleep(0.001)

    print(state_of("self"))
    child.kill()


def start_of_a_process():
    before = time.time()
    stat = subprocess.run(["cat", "/proc/self/stat"], capture_output=True, check=True).stdout
    with open("/proc/stat") as file:
        boot = next(int(line.split()[1]) for line in file if line.startswith("btime"))

    # The time of the boot is in whole seconds.
    print(before - 2 < boot + int(stat.split()[21]) / os.sysconf("SC_CLK_TCK") < time.time() + 1)


def start_of_a_zombie():
    child = subprocess.Popen(["sleep", "1000"])

    def start():
        with open(f"/proc/{child.pid}/stat") as file:
            return file.read().split()[21]

    alive = start()
    child.kill()
    os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
    print(start() == alive)


def stop_during_a_transfer():
    reader, writer = os.pipe()
    child = os.fork()
    if not child:
        os._exit(os.write(writer, bytes(1 << 20)) < 1 << 20)

    select.select([reader], [], [])
    os.kill(child, signal.SIGSTOP)
    os.waitpid(child, os.WUNTRACED)
    os.kill(child, signal.SIGCONT)
    print(os.waitpid(child, 0)[1] >> 8)


def calls_that_must_not_wait():
    show("accept without listen", socket.socket(socket.AF_UNIX).accept)

    child = subprocess.Popen(["sleep", "1000"])
    show("waitid", lambda: os.waitid(os.P_PIDFD, os.pidfd_open(child.pid, os.O_NONBLOCK), os.WEXITED))
    child.kill()


def limit_of_core_files():
    print(subprocess.run(["sh", "-c", "ulimit -c $(ulimit -Hc); ulimit -c"], check=False).returncode)


def descriptor_of_a_process():
    child = subprocess.Popen(["sleep", "1000"])
    descriptor = os.pidfd_open(child.pid)
    print(events(descriptor))

    signal.pidfd_send_signal(descriptor, signal.SIGKILL)
    select.select([descriptor], [], [])
    print(os.waitid(os.P_PIDFD, descriptor, os.WEXITED).si_status)


def times_of_files():
    with open("file", "w") as file:
        file.truncate(1 << 30)
    os.symlink(os.path.abspath("file"), "link")

    for path in ("link", "."):
        os.utime(path, ns=(5_000_000_001, -7_000_000_000))
        found = os.stat(path)
        print(found.st_atime_ns, found.st_mtime_ns, abs(found.st_ctime - time.time()) < 60)
    print(os.stat("file").st_blocks < 100)


def flags_of_a_passed_file():
    sender, receiver = socket.socketpair()
    socket.send_fds(sender, [b"x"], [os.open("file", os.O_WRONLY | os.O_CREAT | os.O_SYNC)])
    _, [passed], _, _ = socket.recv_fds(receiver, 1, 1)
    print(fcntl.fcntl(passed, fcntl.F_GETFL) & os.O_SYNC == os.O_SYNC)


def wait_on_the_counter():
    wait = function(
        ctypes.c_void_p,
        # rdtsc; cmp byte [rdi], 0; je back; xor eax, eax; ret
        x86_64="0f31 803f00 74f9 31c0 c3",
        # mrs x1, cntvct_el0; ldrb w1, [x0]; cbz w1, back; mov x0, 0; ret
        arm64="41e03bd5 01004039 c1ffff34 000080d2 c0035fd6",
    )
    flag = memory("B", 0)
    threading.Timer(0.01, flag.__setitem__, [0, 1]).start()
    print(wait(flag))


def trap_in_a_spin():
    wait = function(
        ctypes.c_void_p,
        # cmp byte [rdi], 0; je back; xor eax, eax; ret
        x86_64="803f00 74fb 31c0 c3",
        # ldrb w1, [x0]; cbz w1, back; mov x0, 0; ret
        arm64="01004039 e1ffff34 000080d2 c0035fd6",
    )
    flag = memory("B", 0)
    spinner = threading.Thread(target=wait, args=[flag])
    spinner.start()

    reader, writer = os.pipe2(os.O_NONBLOCK)
    signal.set_wakeup_fd(writer)
    signal.signal(signal.SIGTRAP, lambda *_: None)
    time.sleep(0.05)

    signal.pthread_kill(spinner.ident, signal.SIGTRAP)
    print(bool(select.select([reader], [], [], 10)[0]))
    flag[0] = 1


def unknown_number():
    libc = ctypes.CDLL(None, use_errno=True)
    print(libc.syscall(9_999), errno.errorcode[ctypes.get_errno()])


globals()[sys.argv[1]]()
