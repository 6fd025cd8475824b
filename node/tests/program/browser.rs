//! The status page in a real browser. Needs chromium, which CI installs, and says so where it has to be left out.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use crate::common::disk::{is_nearly_full, without_full_disk};
use crate::common::{Nodes, err, out};

/// How long the page has to refresh itself, in milliseconds.
const TIME: &str = "--virtual-time-budget=7000";

/// Says in the page itself which words are broken in two, and how much of it is beside the screen.
const MEASURE: &str = r#"<script>
addEventListener("load", () => {
  const broken = [];
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let text = texts.nextNode(); text; text = texts.nextNode()) {
    for (const word of text.data.matchAll(/\S+/g)) {
      const range = document.createRange();
      range.setStart(text, word.index);
      range.setEnd(text, word.index + word[0].length);
      if (new Set([...range.getClientRects()].map(line => Math.round(line.top))).size > 1) broken.push(word[0]);
    }
  }
  const beside = document.documentElement.scrollWidth - innerWidth;
  document.title = `broken: ${broken.join(" ")}; beside: ${Math.max(beside, 0)}`;
});
</script>"#;

fn is_there() -> bool {
    let there = Command::new("chromium").arg("--version").output().is_ok();
    if !there {
        eprintln!("SKIPPED, since this machine has no chromium");
    }
    there
}

/// Has a browser with this profile look at an address, and do something with what it shows.
fn browse(profile: &Path, size: &str, what: &str, address: &str) -> String {
    let mut browser = Command::new("chromium");
    browser.args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--disable-dev-shm-usage", "--no-first-run"]);
    browser.args(["--disable-background-networking", "--disable-component-update", "--disable-sync", "--enable-logging=stderr"]);
    browser.args([TIME, what]).arg(format!("--window-size={size}"));
    browser.arg(format!("--user-data-dir={}", profile.display())).arg(address);
    let output = browser.output().expect("chromium is installed");
    assert!(output.status.success(), "{}", err(&output));
    let complaints: Vec<String> = err(&output).lines().filter(|line| line.contains("CONSOLE")).map(str::to_owned).collect();
    assert_eq!(complaints, Vec::<String>::new());
    out(&output)
}

/// The body of a node's answer over HTTP.
fn get(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("it listens");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").expect("asked");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("text");
    answer.split_once("\r\n\r\n").expect("a body").1.to_owned()
}

#[test]
fn a_browser_shows_the_page_and_has_nothing_to_complain_of() {
    if !is_there() {
        return;
    }
    let page = crate::common::free_address();
    let mut nodes = Nodes::configured_with(1, |_, _| format!("http.listen = \"{page}\"\n"));
    nodes.form();
    let picture = std::env::temp_dir().join("tenure-status.png");
    let profile = nodes.folder.path().join("profile");
    let browse = |what: &str| browse(&profile, "1100,1500", what, &format!("http://{page}/"));
    let shown = without_full_disk(&browse("--dump-dom"));
    assert!(shown.contains("Healthy: n1 leads") && shown.contains(">n1</td>"), "{shown}");
    let summary_has_class = |class: &str| shown.contains(&format!("<p id=\"summary\" class=\"{class}\">"));
    assert!(
        summary_has_class("warning") || (is_nearly_full() && summary_has_class("bad")),
        "one node alone survives no failure: {shown}"
    );
    // The script has asked for the page again by now, and was answered.
    assert!(shown.contains("id=\"silent\" class=\"bad\" role=\"status\" hidden"), "{shown}");
    browse(&format!("--screenshot={}", picture.display()));
    let size = std::fs::metadata(&picture).map_or(0, |picture| picture.len());
    assert!(size > 10_000, "a picture of {size} bytes at {}", picture.display());
}

#[test]
fn on_a_telephone_no_word_is_broken_and_nothing_is_beside_the_screen() {
    if !is_there() {
        return;
    }
    let address = crate::common::free_address();
    let listen = |node, _: &Path| if node == 1 { format!("http.listen = \"{address}\"\n") } else { String::new() };
    let mut nodes = Nodes::configured_with(3, listen);
    nodes.form();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _held = runtime.block_on(nodes.holder(None));
    nodes.operate(&["lease", "break", "0000000000000000000000000000000a", "--to", "R", "--yes"]);
    // A copy that may measure itself, which the page lets nobody do.
    let style = format!("<style>{}</style>", get(&address, "/page.css"));
    let page = get(&address, "/");
    let page = page.replace("<link rel=\"stylesheet\" href=\"page.css\">", &style);
    let page = page.replace("<script src=\"live.js\" defer></script>", MEASURE);
    assert!(page.contains("RWH → R") && page.contains("<style>") && page.contains(MEASURE), "{page}");
    let copy = nodes.folder.path().join("copy.html");
    std::fs::write(&copy, page).expect("it is written");
    for size in ["500,900", "800,900", "1100,900"] {
        let profile = nodes.folder.path().join("profile");
        let shown = browse(&profile, size, "--dump-dom", &format!("file://{}", copy.display()));
        assert!(shown.contains("<title>broken: ; beside: 0</title>"), "{size}: {shown}");
    }
}
