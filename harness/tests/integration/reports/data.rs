//! `grudge export`, `grudge history` and `grudge plot`.

use super::Store;

const HISTORY: &str = "\
index,time,process,type,f,key,value,node,error,version
0,1000000000,0,invoke,write,a,1,n1,,
1,2000000000,1,invoke,write,b,2,n2,,
2,3000000000,0,ok,write,a,1,n1,,
3,4000000000,1,info,write,b,2,n2,timeout,
";

fn with_history(history: &str) -> Store {
    let store = Store::new();
    store.write("h.csv", history);
    store
}

fn assert_read_back(format: &str, module: &str) {
    let store = Store::new();
    let run = store.add_invalid(30);
    let file = store.run(&format!("export {run} --to {format}"), 0);
    store.python(module, "decode.py", &[format, file.trim(), &format!("{run}/history.csv")]);
}

#[test]
fn a_perfetto_trace_has_every_operation() {
    assert_read_back("perfetto", "perfetto");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn perfettos_trace_processor_opens_a_trace_without_errors() {
    let store = Store::new();
    let run = store.add_invalid(30);
    store.run(&format!("export {run} --to perfetto"), 0);
    store.browse("trace", &run);
}

#[test]
fn an_otlp_trace_has_every_operation() {
    assert_read_back("otlp", "opentelemetry.proto");
}

#[test]
fn a_parquet_table_has_every_operation() {
    assert_read_back("parquet", "duckdb");
}

#[test]
fn a_damaged_history_leaves_the_last_export_as_it_was() {
    let store = with_history(&HISTORY.replace(",ok,", ",perhaps,"));
    store.write("h.parquet", "the last");
    store.run("export h.csv --to parquet", 254);
    assert_eq!(store.read("h.parquet"), "the last");
}

#[test]
fn an_export_never_replaces_its_history() {
    let store = with_history(HISTORY);
    store.run("export h.csv --to otlp --output ./h.csv", 254);
    assert_eq!(store.read("h.csv"), HISTORY);
}

#[test]
fn history_cut_keeps_operations_whole() {
    let store = with_history(HISTORY);
    for (selection, kept) in [("--until 2s", "n1"), ("--from 2s", "n2"), ("--key b", "n2"), ("--process 0", "n1")] {
        let cut = store.run(&format!("history cut h.csv {selection}"), 0);
        assert_eq!((cut.lines().count(), cut.matches(kept).count()), (3, 2), "{selection}: {cut}");
    }
}

#[test]
fn a_history_has_the_same_figures_in_every_format() {
    let store = with_history(HISTORY);
    let figures = store.run("history stat h.csv", 0);
    assert!(figures.starts_with("2 operations on 2 keys in 3.0 s"), "{figures}");

    for format in ["json", "edn"] {
        store.write(&format!("h.{format}"), &store.run(&format!("history cat h.csv --format {format}"), 0));
        assert_eq!(store.run(&format!("history stat h.{format}"), 0), figures);
    }
}

#[test]
fn a_plot_has_the_format_of_its_extension() {
    let store = with_history(HISTORY);
    store.run("plot h.csv --output h.gif", 254);
    store.run("plot h.csv", 0);
    assert!(store.read("h.svg").starts_with("<svg"));

    store.run("plot h.csv --output h.png", 0);
    let picture = tiny_skia::Pixmap::load_png(store.path("h.png")).expect("a PNG");
    let has_colour = |wanted: [u8; 3]| picture.data().chunks(4).any(|pixel| pixel[..3] == wanted);
    assert!(has_colour([0x1d, 0x24, 0x30]), "there is no text");
    assert!(has_colour([0x2e, 0xa0, 0x67]), "nothing is green, as successful operations are");
}
