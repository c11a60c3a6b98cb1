<?php
// Registers in a log of lines with checksums. One loop with select() saves all requests that are ready by one fsync.
//
// Nothing is answered before its batch is synced. A batch is one line, so it survives whole or not at all. If only a part
// of it fits on the disk, the log is cut back and the batch is forgotten. A start cuts off a torn line, and syncs.

function fail($what) { fwrite(STDERR, "$what has failed\n"); exit(1); }

$log = fopen("$argv[1]/log", 'c+') ?: fail('open');
$text = stream_get_contents($log);
strlen($text) == fstat($log)['size'] or fail('read');
[$values, $end] = [[], 0];
while (preg_match('/\G(\d+) (.*)\n/', $text, $line, 0, $end) && crc32($line[2]) == $line[1]) {
    $values = json_decode($line[2], true) + $values;
    $end += strlen($line[0]);
}
// PHP buffers the writes to a stream on which it has called fsync, and then hides their errors. So that has its own.
$syncer = fopen("$argv[1]/log", 'r+') ?: fail('open');
ftruncate($log, $end) && fsync($syncer) or fail('repair');

function save($changes) {
    global $log, $syncer, $end;
    $json = json_encode((object) $changes);
    $line = crc32($json) . " $json\n";
    fseek($log, $end);
    $whole = @fwrite($log, $line) === strlen($line);
    $whole or ftruncate($log, $end) or fail('truncate');
    fdatasync($syncer) or fail('fdatasync');
    $end += $whole ? strlen($line) : 0;
    return $whole;
}

$listener = stream_socket_server('tcp://0.0.0.0:8000') ?: fail('listen');
[$clients, $received] = [[], []];
while (true) {
    [$ready, $none, $changes, $answers] = [$clients + [0 => $listener], null, [], []];
    if (!@stream_select($ready, $none, $none, null)) continue;
    foreach ($ready as $id => $socket) {
        if ($socket === $listener) {
            if ($client = @stream_socket_accept($listener, 0)) $clients[(int) $client] = $client;
        } elseif (!strlen($piece = @fread($socket, 8192))) {
            unset($clients[$id], $received[$id]);
        } elseif (str_ends_with($received[$id] = ($received[$id] ?? '') . $piece, "\r\n\r\n")) {
            [, $key, $new, $old] = array_pad(explode('/', explode(' ', $received[$id])[1]), 4, null);
            unset($received[$id]);
            $held = $changes[$key] ?? $values[$key] ?? 'null';
            $refused = $old !== null && $old !== $held;
            if ($new !== null && !$refused) $changes[$key] = $new;
            $answers[$id] = [$refused ? 409 : 200, $held];
        }
    }
    $saved = !$changes || save($changes);
    if ($saved) $values = $changes + $values;
    foreach ($answers as $id => $answer) {
        [$status, $body] = $saved ? $answer : [500, ''];
        @fwrite($clients[$id], "HTTP/1.1 $status -\r\nContent-Length: " . strlen($body) . "\r\n\r\n$body");
    }
}
