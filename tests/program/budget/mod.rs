//! `laconic budget`, on damaged runs and on real ones.

mod damage;
mod real;
