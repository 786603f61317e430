//! `laconic budget`: its advice, and its reports on damaged, external and real runs.

mod advice;
mod damage;
mod external;
mod measured;
mod real;
