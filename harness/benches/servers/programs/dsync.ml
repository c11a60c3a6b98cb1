(* Registers in the slots of a file that is opened with O_DSYNC. Each connection has a process, and locks only its slot.

   A slot has 32 bytes, so it lies in one sector and cannot be torn. A write is durable when it returns, and only then
   is the lock released. A kill may come in the middle of a write, so a start syncs the file. *)
open Unix

let slot = 32
let open_slots () = openfile (Sys.argv.(1) ^ "/slots") [ O_RDWR; O_CREAT; O_DSYNC ] 0o644

let execute file key update =
  let seek () = ignore (lseek file (int_of_string key * slot) SEEK_SET) in
  seek ();
  lockf file F_LOCK slot;
  let bytes = Bytes.make slot '\000' in
  ignore (read file bytes 0 slot);
  let held = match Bytes.index bytes '\000' with 0 -> "null" | length -> Bytes.sub_string bytes 0 length in
  match update with
  | [] -> (200, held)
  | [ _; old ] when old <> held -> (409, "")
  | value :: _ ->
      seek ();
      ignore (write_substring file (value ^ String.make slot '\000') 0 slot);
      (200, "")

(* Closing the file releases the lock. *)
let attempt key update =
  try
    let file = open_slots () in
    Fun.protect ~finally:(fun () -> close file) (fun () -> execute file key update)
  with Unix_error _ -> (500, "")

let rec serve input output =
  let words = Scanf.sscanf (input_line input) "%_s /%s" (String.split_on_char '/') in
  while input_line input <> "\r" do () done;
  let status, body = attempt (List.hd words) (List.tl words) in
  Printf.fprintf output "HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s%!" status (String.length body) body;
  serve input output

let () =
  (try
     let file = open_slots () in
     fsync file;
     close file
   with Unix_error _ -> exit 1);
  establish_server
    (fun input output -> try serve input output with End_of_file | Sys_error _ -> ())
    (ADDR_INET (inet_addr_any, 8000))
