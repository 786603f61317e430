//! `laconic budget`: its advice, and its reports on damaged, external and real runs.

mod advice;
mod answer;
mod case;
mod changes;
mod conditions;
mod damage;
mod external;
mod first_screen;
mod gate;
mod measured;
mod questions;
mod real;
