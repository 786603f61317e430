//! The history that the properties need: leaders, committed entries, and the answers before each
//! read. It is independent of the library's invariants, so that a bug there cannot hide one here.

use laconic_raft::{Event, Index, Member, Output, Raft, Term, Ticket};

/// The past of a cluster, as far as a later fault can depend on it.
#[derive(Clone, Debug, Default, Hash)]
pub struct Ghost {
    /// The leader of each term.
    leaders: Vec<(Term, Member)>,
    /// The committed entries: term, command, and the lowest term that committed it.
    committed: Vec<(Term, Vec<u8>, Term)>,
    /// Reads that wait, each with what had been committed, and so perhaps answered, when it came.
    reads: Vec<(Ticket, Index)>,
}

/// Whether `raft` has this entry in its log or in its snapshot.
fn holds(raft: &Raft, index: Index, term: Term, command: &[u8]) -> bool {
    let is_dropped = index <= raft.log().cleaned_through();
    let entry = raft.log().entry(index);
    entry.is_some_and(|entry| entry.term == term && (is_dropped || *entry.command == *command))
}

impl Ghost {
    /// A read was asked for, at a leader that has `announced` this index. The read waits for that
    /// index in any case (rule R93), so the leader's commit index need only cover the rest.
    pub fn asked(&mut self, ticket: Ticket, announced: Index) {
        let committed = self.committed.len() as Index;
        self.reads.push((ticket, if committed > announced { committed } else { 0 }));
    }

    /// Checks what `raft` has just put out; `before` is its commit index before that.
    ///
    /// # Errors
    /// The violation.
    pub fn observe(
        &mut self,
        raft: &Raft,
        before: Index,
        outputs: &[Output],
    ) -> Result<(), String> {
        let member = raft.member();
        for output in outputs {
            match output {
                Output::Event(Event::BecameLeader { term, .. }) => self.on_leader(raft, *term)?,
                Output::Event(Event::Truncated { first, .. }) if *first <= before => {
                    return Err(format!("{member} truncated committed entry {first}"));
                }
                Output::Commit { through } => self.on_commit(raft, before, *through)?,
                Output::ReadReady(ticket) => {
                    let floor = self.take(*ticket).unwrap_or(0);
                    if raft.commit() < floor {
                        let commit = raft.commit();
                        return Err(format!(
                            "{member} answers a read from commit {commit}, but {floor} was \
                             committed when it came"
                        ));
                    }
                }
                Output::Refused(ticket, _) => {
                    self.take(*ticket);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn take(&mut self, ticket: Ticket) -> Option<Index> {
        let place = self.reads.iter().position(|(other, _)| *other == ticket)?;
        Some(self.reads.remove(place).1)
    }

    fn on_leader(&mut self, raft: &Raft, term: Term) -> Result<(), String> {
        let member = raft.member();
        if let Some((_, other)) = self.leaders.iter().find(|(led, _)| *led == term) {
            return Err(format!("{other} and {member} are both elected in term {term}"));
        }
        self.leaders.push((term, member));
        self.leaders.sort_unstable();
        self.check_leader(raft, term)
    }

    /// Leader Completeness: what was committed in an earlier term is in the leader's log.
    fn check_leader(&self, raft: &Raft, term: Term) -> Result<(), String> {
        for ((of, command, committed_in), index) in self.committed.iter().zip(1..) {
            if *committed_in < term && !holds(raft, index, *of, command) {
                let member = raft.member();
                return Err(format!("{member} leads term {term} without committed entry {index}"));
            }
        }
        Ok(())
    }

    fn on_commit(&mut self, raft: &Raft, before: Index, through: Index) -> Result<(), String> {
        let member = raft.member();
        for index in before + 1..=through {
            let Some(entry) = raft.log().entry(index) else {
                return Err(format!("{member} commits entry {index}, which it does not hold"));
            };
            match self.committed.get_mut(index as usize - 1) {
                None => self.committed.push((entry.term, entry.command.to_vec(), raft.term())),
                Some((term, command, committed_in)) if holds(raft, index, *term, command) => {
                    *committed_in = raft.term().min(*committed_in);
                }
                Some(_) => return Err(format!("{member} commits another entry {index}")),
            }
        }
        Ok(())
    }

    /// Checks that every leader has all entries committed in earlier terms, including those
    /// committed after its election.
    ///
    /// # Errors
    /// The violation.
    pub fn check<'a>(&self, rafts: impl Iterator<Item = &'a Raft>) -> Result<(), String> {
        for raft in rafts.filter(|raft| raft.is_leader()) {
            self.check_leader(raft, raft.term())?;
        }
        Ok(())
    }
}
