%% Registers in two files that are overwritten in turn. One process owns them, and each connection has another.
%%
%% A copy has all values, a generation and a checksum, and is synced before the answer. A write may tear only the older
%% copy, and after a failure the same one is written again. A start syncs both, and takes the newest that is whole.
-module(copies).
-export([main/1]).

main([Folder]) ->
    Owner = self(),
    spawn_link(fun() -> listen(Owner) end),
    Files = [open(filename:join(Folder, Name)) || Name <- ["even", "odd"]],
    own(Files, lists:max([load(File) || File <- Files])).

open(Path) ->
    {ok, File} = file:open(Path, [read, write, raw, binary]),
    ok = file:sync(File),
    File.

load(File) ->
    case file:pread(File, 0, 1 bsl 20) of
        {ok, <<Sum:32, Size:32, Copy:Size/binary, _/binary>>} when Size > 0 ->
            case erlang:crc32(Copy) of
                Sum -> binary_to_term(Copy);
                _ -> {0, #{}}
            end;
        {ok, _} -> {0, #{}};
        eof -> {0, #{}}
    end.

own(Files, {_, Values} = State) ->
    {From, [Key | Update]} = receive Request -> Request end,
    Held = maps:get(Key, Values, <<"null">>),
    {Status, Next} =
        case Update of
            [] -> {200, State};
            [_, Old] when Old =/= Held -> {409, State};
            [New | _] -> save(Files, State, Values#{Key => New})
        end,
    From ! {Status, Held},
    own(Files, Next).

save(Files, {Generation, _} = State, Values) ->
    File = lists:nth(1 + (Generation + 1) rem 2, Files),
    Copy = term_to_binary({Generation + 1, Values}),
    case file:pwrite(File, 0, [<<(erlang:crc32(Copy)):32, (byte_size(Copy)):32>>, Copy]) of
        ok -> ok = file:datasync(File), {200, {Generation + 1, Values}};
        {error, _} -> {500, State}
    end.

listen(Owner) ->
    {ok, Listener} = gen_tcp:listen(8000, [binary, {packet, http_bin}, {active, false}, {reuseaddr, true}, {backlog, 128}]),
    accept(Listener, Owner).

accept(Listener, Owner) ->
    {ok, Client} = gen_tcp:accept(Listener),
    spawn(fun() -> serve(Client, Owner, none) end),
    accept(Listener, Owner).

serve(Client, Owner, Path) ->
    case gen_tcp:recv(Client, 0) of
        {ok, {http_request, _, {abs_path, Next}, _}} -> serve(Client, Owner, Next);
        {ok, {http_header, _, _, _, _}} -> serve(Client, Owner, Path);
        {ok, http_eoh} ->
            Owner ! {self(), binary:split(Path, <<"/">>, [global, trim_all])},
            {Status, Body} = receive Answer -> Answer end,
            gen_tcp:send(Client, io_lib:format("HTTP/1.1 ~b -\r\nContent-Length: ~b\r\n\r\n~s", [Status, byte_size(Body), Body])),
            serve(Client, Owner, none);
        _ -> gen_tcp:close(Client)
    end.
