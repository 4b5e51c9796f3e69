//! Delays the packets in netfilter queue 0 of the lab's network. Some kernels for virtual machines lack netem.
//!
//! The packets stay in the kernel, which reports their IDs. The constants are those of `linux/netfilter/nfnetlink_queue.h`.

use std::{
    fs::File,
    io::{Read as _, Write as _},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use nix::sys::{
    socket::{AddressFamily, SockFlag, SockProtocol, SockType, setsockopt, socket, sockopt},
    time::TimeVal,
};

use crate::{
    error::{Error, Result},
    netns,
};

const NLM_F_REQUEST: u16 = 1;
const NFQNL_MSG_PACKET: u16 = 0x300;
const NFQNL_MSG_VERDICT: u16 = 0x301;
const NFQNL_MSG_CONFIG: u16 = 0x302;
const NFQA_VERDICT_HDR: u16 = 2;
const NF_ACCEPT: [u8; 4] = 1_u32.to_be_bytes();
/// The attributes `NFQA_CFG_*`.
const CONFIGURATION: [(u16, &[u8]); 5] = [
    // CMD: bind.
    (1, &[1, 0, 0, 0]),
    // PARAMS: copy only metadata.
    (2, &[0, 0, 0, 0, 1, 0, 0, 0]),
    // QUEUE_MAXLEN: 16,384 packets.
    (3, &[0, 0, 64, 0]),
    // MASK and FLAGS: do not segment large packets.
    (4, &[0, 0, 0, 4]),
    (5, &[0, 0, 0, 4]),
];

/// Dropping it releases the queue.
#[derive(Debug)]
pub(crate) struct PacketQueue {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl PacketQueue {
    pub(crate) fn start(delay: Duration) -> Result<Self> {
        let failed = |source| Error::Io { what: "binding the netfilter queue".to_owned(), source };
        let mut reader = netns::within(open)?.map_err(Error::errno("opening a netfilter socket"))?;
        let mut writer = reader.try_clone().map_err(failed)?;
        writer.write_all(&message(NFQNL_MSG_CONFIG, &CONFIGURATION)).map_err(failed)?;
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let (hold, held) = mpsc::channel::<(Instant, [u8; 4])>();
        let receive = with_priority(move || {
            let mut buffer = [0; 1024];
            while !stopped.load(Ordering::Relaxed) {
                if let Some(id) = reader.read(&mut buffer).ok().and_then(|length| packet_id(&buffer[..length])) {
                    let _ended = hold.send((Instant::now() + delay, id));
                }
            }
        });
        let release = with_priority(move || {
            for (due, id) in held {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                let verdict = message(NFQNL_MSG_VERDICT, &[(NFQA_VERDICT_HDR, [NF_ACCEPT, id].as_flattened())]);
                if let Err(error) = writer.write_all(&verdict) {
                    tracing::warn!("a delayed packet is lost: {error}");
                }
            }
        });
        Ok(Self { stop, threads: vec![receive, release] })
    }
}

impl Drop for PacketQueue {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _panicked = thread.join();
        }
    }
}

fn open() -> nix::Result<File> {
    let fd = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkNetFilter)?;
    setsockopt(&fd, sockopt::RcvBufForce, &(16_usize << 20))?;
    setsockopt(&fd, sockopt::ReceiveTimeout, &TimeVal::new(0, 100_000))?;
    Ok(File::from(fd))
}

/// Busy hosts must not prolong the delay.
fn with_priority(work: impl FnOnce() + Send + 'static) -> JoinHandle<()> {
    thread::spawn(|| {
        let _best_effort = rustix::process::setpriority_process(None, -20);
        work();
    })
}

/// The length of each value is a multiple of 4.
#[expect(clippy::cast_possible_truncation, reason = "no message is longer than 64 bytes")]
fn message(kind: u16, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut rest = [kind.to_ne_bytes(), NLM_F_REQUEST.to_ne_bytes()].concat();
    // Sequence number, port, address family, version and queue.
    rest.extend_from_slice(&[0; 12]);
    for (kind, value) in attributes {
        rest.extend((4 + value.len() as u16).to_ne_bytes());
        rest.extend(kind.to_ne_bytes());
        rest.extend_from_slice(value);
    }
    (4 + rest.len() as u32).to_ne_bytes().into_iter().chain(rest).collect()
}

/// The ID begins the first attribute. Other messages are errors for packets that a change of the rules has dropped.
fn packet_id(message: &[u8]) -> Option<[u8; 4]> {
    let id = message.get(24..28)?.try_into().ok()?;
    (message[4..6] == NFQNL_MSG_PACKET.to_ne_bytes()).then_some(id)
}
