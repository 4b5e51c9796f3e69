//! Drives one tab of a headless Chromium in the lab's network, with the `DevTools` protocol over a pipe.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context as _, Result, bail, ensure};
use pgha_lab::Lab;
use serde_json::{Value, json};
use tempfile::TempDir;

/// Chromium reads commands from descriptor 3 and responds on descriptor 4.
const WITH_PIPE: &str = r#"exec "$@" 3<&0 4>&1 </dev/null >&2"#;

const FLAGS: [&str; 11] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--hide-scrollbars",
    // The temporary profile does not trust the lab cluster's CA.
    "--ignore-certificate-errors",
    "--remote-debugging-pipe",
];

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Browser {
    process: Child,
    commands: ChildStdin,
    messages: Receiver<Value>,
    last_id: u64,
    /// The `DevTools` session of the tab.
    session: Option<Value>,
    /// Holds the profile and the log.
    directory: TempDir,
}

impl Browser {
    pub(super) fn open(lab: &Lab, url: &str) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let mut command = lab.controller("sh");
        command.args(["-c", WITH_PIPE, "sh", "chromium"]).args(FLAGS);
        command.arg(format!("--user-data-dir={}", directory.path().join("profile").display()));
        // Chromium refuses to run as root with its sandbox.
        command.args(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(fs::File::create(directory.path().join("log"))?);
        let mut process = command.spawn().context("starting Chromium")?;
        let (commands, output) = process.stdin.take().zip(process.stdout.take()).context("no pipes to Chromium")?;
        let (sender, messages) = channel();
        thread::spawn(move || {
            let messages = BufReader::new(output).split(0).map_while(Result::ok);
            messages.filter_map(|bytes| serde_json::from_slice::<Value>(&bytes).ok()).try_for_each(|it| sender.send(it))
        });
        let mut browser = Self { process, commands, messages, last_id: 0, session: None, directory };
        let tab = browser.call("Target.createTarget", json!({ "url": "about:blank" }))?;
        let attached =
            browser.call("Target.attachToTarget", json!({ "targetId": tab["targetId"], "flatten": true }))?;
        browser.session = Some(attached["sessionId"].clone());
        let navigation = browser.call("Page.navigate", json!({ "url": url }))?;
        ensure!(navigation["errorText"].is_null(), "cannot open {url}: {navigation}");
        Ok(browser)
    }

    /// The value of a JavaScript expression; null if it throws.
    pub(super) fn evaluate(&mut self, expression: &str) -> Result<Value> {
        let outcome = self.call("Runtime.evaluate", json!({ "expression": expression, "returnByValue": true }))?;
        Ok(outcome["result"]["value"].clone())
    }

    /// Waits until an element matches `selector` and contains `text`.
    pub(super) fn await_text(&mut self, selector: &str, text: &str, limit: Duration) -> Result<()> {
        let (selector_js, text_js) = (json!(selector), json!(text));
        let found =
            format!("[...document.querySelectorAll({selector_js})].some(it => it.textContent.includes({text_js}))");
        let started = Instant::now();
        while self.evaluate(&found)? != true {
            if started.elapsed() > limit {
                let page = self.evaluate("document.body.innerText")?;
                bail!("no `{selector}` with the text `{text}` within {limit:?}; the page shows {page}");
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    pub(super) fn resize(&mut self, width: u64, height: u64) -> Result<()> {
        let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", metrics).map(drop)
    }

    /// Saves the whole page as `NAME.png` in the directory `PGHA_SCREENSHOTS`, if that is set.
    pub(super) fn screenshot(&mut self, name: &str, width: u64) -> Result<()> {
        let Some(directory) = env::var_os("PGHA_SCREENSHOTS").map(PathBuf::from) else { return Ok(()) };
        self.resize(width, 800)?;
        let height = self.evaluate("Math.ceil(document.body.getBoundingClientRect().height)")?;
        self.resize(width, height.as_u64().context("the page has no height")?)?;
        let image = self.call("Page.captureScreenshot", json!({}))?;
        let encoded = self.directory.path().join("screenshot");
        fs::write(&encoded, image["data"].as_str().context("the screenshot is empty")?)?;
        fs::create_dir_all(&directory)?;
        let png = fs::File::create(directory.join(format!("{name}.png")))?;
        let decoded = std::process::Command::new("base64").arg("--decode").arg(encoded).stdout(png).status()?;
        ensure!(decoded.success(), "cannot decode the screenshot {name}");
        Ok(())
    }

    fn call(&mut self, method: &str, params: Value) -> Result<Value> {
        self.exchange(method, params).with_context(|| {
            let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            format!("{method} failed in Chromium (`chromium` must be on PATH); its log:\n{log}")
        })
    }

    fn exchange(&mut self, method: &str, params: Value) -> Result<Value> {
        self.last_id += 1;
        let mut command = json!({ "id": self.last_id, "method": method });
        command["params"] = params;
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        self.commands.write_all(format!("{command}\0").as_bytes())?;
        loop {
            let mut message = self.messages.recv_timeout(COMMAND_TIMEOUT)?;
            if message["id"] == self.last_id {
                ensure!(message["error"].is_null(), "{}", message["error"]);
                return Ok(message["result"].take());
            }
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        self.session = None;
        if self.exchange("Browser.close", json!({})).is_err() {
            let _already_exited = self.process.kill();
        }
        let _status = self.process.wait();
    }
}
