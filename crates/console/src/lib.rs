//! The web console: server-rendered pages over the operations of `tidegate-admin`.
//!
//! It makes no rollout decisions and stores nothing, so any node can serve any request. Start with `routes`: a request passes the
//! `guards`, and becomes one of the `pages` or `actions`. All markup is in `templates/`, which escape every value.

mod actions;
mod clock;
mod context;
mod device_rules;
mod guards;
mod limits;
mod listen;
mod options;
mod pages;
mod params;
mod release_index;
mod response;
mod routes;
mod sign_in;
mod text;
mod tone;
mod widgets;

pub use options::{Console, Options, Origin};
