# Registers in SQLite with a rollback journal, served by Tcl's event loop.
#
# A transaction commits when its journal is deleted, and at `synchronous = EXTRA` SQLite then syncs the folder. A kill may
# come between the two, so a start commits a change of its own. A handler never yields, so requests do not interleave.
package require sqlite3

sqlite3 db [lindex $argv 0]/registers.db
db eval {
    PRAGMA synchronous = EXTRA;
    CREATE TABLE IF NOT EXISTS registers (key TEXT PRIMARY KEY, value TEXT);
    CREATE TABLE IF NOT EXISTS starts (number INTEGER PRIMARY KEY);
    INSERT INTO starts VALUES (NULL);
}

proc execute {key {new ""} {old ""}} {
    set held [db onecolumn {SELECT coalesce((SELECT value FROM registers WHERE key = $key), 'null')}]
    if {$old ne "" && $old ne $held} { return {409 ""} }
    if {$new ne ""} { db eval {REPLACE INTO registers VALUES ($key, $new)} }
    list 200 $held
}

proc serve {client} {
    global paths
    while {[gets $client line] >= 0} {
        if {[regexp {^[A-Z]+ /(\S+) HTTP} $line -> paths($client)] || $line ne ""} continue
        if {[catch {execute {*}[split $paths($client) /]} answer]} { set answer [list 500 $answer] }
        lassign $answer status body
        puts -nonewline $client "HTTP/1.1 $status -\nContent-Length: [string length $body]\n\n$body"
        flush $client
    }
    if {[eof $client]} { close $client }
}

proc accept {client address port} {
    fconfigure $client -blocking 0 -translation crlf
    fileevent $client readable [list try [list serve $client] on error {} [list catch [list close $client]]]
}

socket -server accept -myaddr 0.0.0.0 8000
vwait forever
