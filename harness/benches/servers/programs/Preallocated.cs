// Registers behind Kestrel, in a log whose space is reserved without changing its length (FALLOC_FL_KEEP_SIZE).
//
// A record has 16 bytes, so it lies in one sector and cannot be torn. It is synced before the next is written, so only
// the last can be missing. Its key is saved plus one, which tells it from zeros. A start syncs what it has read.
using System;
using System.Collections.Generic;
using System.IO;
using System.Runtime.InteropServices;
using System.Threading;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;

string path = Path.Combine(args[0], "log");
using var log = File.Exists(path)
    ? File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite)
    : File.OpenHandle(path, FileMode.CreateNew, FileAccess.ReadWrite, preallocationSize: 4096);
var values = new Dictionary<long, string>();
var record = new long[2];
long end = 0;
while (RandomAccess.Read(log, MemoryMarshal.AsBytes(record.AsSpan()), end) == 16 && record[0] != 0)
{
    values[record[0] - 1] = record[1].ToString();
    end += 16;
}
RandomAccess.FlushToDisk(log);

(int, string) Execute(string[] words)
{
    long key = long.Parse(words[1]);
    string held = values.GetValueOrDefault(key, "null");
    if (words.Length == 2) return (200, held);
    if (words.Length == 4 && words[3] != held) return (409, "");
    try
    {
        long[] update = { key + 1, long.Parse(words[2]) };
        RandomAccess.Write(log, MemoryMarshal.AsBytes(update.AsSpan()), end);
        RandomAccess.FlushToDisk(log);
    }
    catch (IOException)
    {
        // The next record takes this one's place.
        return (500, "");
    }
    end += 16;
    values[key] = words[2];
    return (200, "");
}

var turn = new SemaphoreSlim(1);
var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
builder.WebHost.UseKestrelCore().UseUrls("http://0.0.0.0:8000");
var server = builder.Build();
server.Run(async context =>
{
    string body;
    await turn.WaitAsync();
    try { (context.Response.StatusCode, body) = Execute(context.Request.Path.Value.Split('/')); }
    finally { turn.Release(); }
    await context.Response.WriteAsync(body);
});
server.Run();
