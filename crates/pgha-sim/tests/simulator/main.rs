//! The simulator's tests. They share one executable, because each would optimize the generic code again.

mod damage;
mod links;
mod replay;
mod request_write;
mod safety;
mod sweep;
