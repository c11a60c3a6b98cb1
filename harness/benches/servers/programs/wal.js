// Registers in Deno's SQLite, with a write-ahead log, an index in shared memory, and frequent checkpoints.
//
// At `synchronous = FULL` each commit syncs the log. A commit that a kill has left unsynced would be found again, so a
// start makes a checkpoint, which syncs it. A handler never yields, so requests do not interleave.
import { DatabaseSync } from "node:sqlite";

const database = new DatabaseSync(`${Deno.args[0]}/registers.db`);
database.exec(`
  PRAGMA synchronous = FULL;
  PRAGMA journal_mode = WAL;
  PRAGMA wal_autocheckpoint = 20;
  CREATE TABLE IF NOT EXISTS registers (key TEXT PRIMARY KEY, value TEXT);
  PRAGMA wal_checkpoint(TRUNCATE);
`);
const read = database.prepare("SELECT value FROM registers WHERE key = ?");
const write = database.prepare("REPLACE INTO registers VALUES (?, ?)");

function execute(request) {
  const [, key, value, old] = new URL(request.url).pathname.split("/");
  const held = read.get(key)?.value ?? "null";
  if (old !== undefined && old !== held) return new Response("", { status: 409 });
  if (value !== undefined) write.run(key, value);
  return new Response(held);
}

const onError = (error) => new Response(error.message, { status: 500 });
Deno.serve({ hostname: "0.0.0.0", port: 8000, onError }, execute);
