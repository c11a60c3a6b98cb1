# Registers in the slots of one file, served by forked workers that share the listener and take turns by flock.
#
# A slot has 32 bytes, so it lies in one sector and cannot be torn. Nothing is kept in memory, and every request syncs
# the file before it answers, so none tells of a value that a killed worker has left unsynced.
use strict;
use warnings;
use Fcntl qw(:DEFAULT :flock);
use IO::Socket::INET;

sub fail { warn "$_[0]: $!\n"; exit 1 }

sub execute {
    my ($key, $new, $old) = @_;
    sysopen(my $file, "$ARGV[0]/slots", O_RDWR | O_CREAT) or return (500, '');
    flock($file, LOCK_EX) or fail('flock');
    sysseek($file, 32 * $key, 0);
    defined sysread($file, my $slot, 32) or return (500, '');
    my $held = unpack('Z32', $slot);
    $held = 'null' if $held eq '';
    my $refused = defined $old && $old ne $held;
    if (defined $new && !$refused) {
        sysseek($file, 32 * $key, 0);
        my $written = syswrite($file, pack('Z32', $new)) // return (500, '');
        $written == 32 or fail('a write within one block was short');
    }
    $file->sync or fail('fsync');
    return $refused ? (409, '') : (200, $held);
}

# One request for each connection. The alarm frees the worker from a client that says nothing.
sub serve {
    my ($client) = @_;
    my $request = eval {
        local $SIG{ALRM} = sub { die "silence\n" };
        local $/ = "\r\n\r\n";
        alarm 1;
        my $text = <$client>;
        alarm 0;
        $text;
    };
    return unless ($request // '') =~ m{^\w+ /(\S+) .*\r\n\r\n\z}s;
    my ($status, $body) = execute(split m{/}, $1);
    syswrite($client, "HTTP/1.1 $status -\r\nConnection: close\r\nContent-Length: " . length($body) . "\r\n\r\n$body");
}

$SIG{PIPE} = 'IGNORE';
my $listener = IO::Socket::INET->new(LocalPort => 8000, Listen => 128, ReuseAddr => 1) or fail('listen');
for (1 .. 4) {
    next if fork // fail('fork');
    while (1) { serve($listener->accept // next) }
}
wait;
exit 1;
