//! Small utilities that know nothing about Raft: text, files, signals and HTTP.

pub mod bandwidth;
pub mod blocks;
pub mod columns;
pub mod dates;
pub mod http;
pub mod http_client;
pub mod interrupt;
pub mod journal;
pub mod local_page;
pub mod lock;
pub mod nearest;
pub mod packing;
pub mod percentile;
pub mod private;
pub mod supervision;
pub mod terminal;
pub mod text_file;
pub mod times;
pub mod udp;
pub mod words;
