------------------------------- MODULE SwarmRaft -------------------------------
(* Raft as simswarm's managers implement it: elections, replication, commit,    *)
(* asynchronous disk writes, crash and restart, and snapshots.                  *)
(*                                                                              *)
(* A member acts on its in-memory state (term, vote, log). The writes that it   *)
(* has issued (pending) become durable (disk) later, in order. A vote or an     *)
(* acknowledgement waits in `out` until the data that it depends on is durable. *)
(* The network (net) is a set: messages may be lost, duplicated and reordered.  *)
(*                                                                              *)
(*   Campaign -> Say(vote) -> Send ~~> Adopt, Grant -> Send ~~> Count -> Lead   *)
(*   Propose -> Say(append) -> Send ~~> Merge -> Send ~~> Acknowledged -> Commit*)
(*   Give -> Synced            Crash -> Restart with a prefix of what was given *)
(*                                                                              *)
(* The set of voters is fixed. Mechanisms that don't change the term, vote, log *)
(* or commit index are not modeled: pre-votes, reads, leases and flow control.  *)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS Server,       \* the voters
          None          \* no member

VARIABLES term,         \* by member: its current term
          vote,         \* whom it voted for in this term, or None
          role,         \* "down", "follower", "precandidate", "candidate", "leader"
          log,          \* its whole log: a sequence of entries <<term, value>>
          commit,       \* its commit index
          votes,        \* of a candidate: whose votes it has counted
          match,        \* of a leader: the match index of each member
          disk,         \* what is durable: [term, vote, log]
          pending,      \* writes in progress, in order
          out,          \* messages that wait to be sent
          net,          \* messages in flight
          chosen,       \* history: the longest log that was ever committed
          elected       \* history: who led which term

vars == <<term, vote, role, log, commit, votes, match, disk, pending, out, net, chosen, elected>>
volatile == <<votes, match>>
durability == <<disk, pending>>
history == <<chosen, elected>>

--------------------------------------------------------------------------------
(* Logs and majorities *)

LastTerm(l) == IF l = <<>> THEN 0 ELSE l[Len(l)][1]
TermAt(l, k) == IF k = 0 THEN 0 ELSE l[k][1]
Holds(l, k, entry) == k <= Len(l) /\ l[k] = entry
Larger(a, b) == IF a > b THEN a ELSE b
Smaller(a, b) == IF a < b THEN a ELSE b
IsMajority(members) == 2 * Cardinality(members) > Cardinality(Server)
Up(i) == role[i] # "down"

(* Messages: k (kind), t (term), s (source), d (destination), and            *)
(*   vote    n, nt    length and last term of the candidate's log            *)
(*   grant                                                                   *)
(*   append  p, pt, e, c   entries e follow entry p of term pt; commit index *)
(*   ack     n        the log agrees with the leader's up to n               *)
(*   beat    c        commit index, at most the follower's match index       *)
(*   snap    n, nt    the state after the committed entry n of term nt       *)
(*   word             anything else: it only carries its sender's term       *)

Held(m, entry) == [m |-> m, rests |-> entry]    \* `rests`: the entry that must be durable
Nothing == <<>>

--------------------------------------------------------------------------------
(* A disk is the result of its writes. A write w has                          *)
(*   base, bt  a snapshot after entry `base` of term `bt`; base = 0: none     *)
(*   f, e      entries, the first of them at index f                          *)
(*   h         <<>>, or <<term, vote>>                                        *)

AfterSnapshot(d, w) ==
    IF w.base = 0 \/ (w.base <= Len(d.log) /\ TermAt(d.log, w.base) = w.bt) THEN d.log
    ELSE SubSeq(chosen, 1, w.base)

WithEntries(l, f, e) == IF e = <<>> THEN l ELSE SubSeq(l, 1, f - 1) \o e

AfterWrite(d, w) ==
    [term |-> IF w.h = <<>> THEN d.term ELSE w.h[1],
     vote |-> IF w.h = <<>> THEN d.vote ELSE w.h[2],
     log  |-> WithEntries(AfterSnapshot(d, w), w.f, w.e)]

RECURSIVE AfterWrites(_, _)
AfterWrites(d, w) == IF w = <<>> THEN d ELSE AfterWrites(AfterWrite(d, Head(w)), Tail(w))

(* A snapshot of committed entries is stored in a separate file. If the log     *)
(* doesn't continue after the snapshot, the snapshot replaces the entire log.   *)
Behind(l, n) ==
    IF n = 0 \/ (n <= Len(l) /\ TermAt(l, n) = TermAt(chosen, n)) THEN l
    ELSE SubSeq(chosen, 1, n)

(* A crash preserves a prefix of the issued writes: some complete writes, and   *)
(* possibly part of the next (entries are written before the term and vote).    *)
(* The newest snapshot on disk covers the entries up to n.                      *)
Remains(i, d, n) ==
    /\ n <= commit[i]
    /\ \E k \in 0 .. Len(pending[i]) :
        LET whole == AfterWrites(disk[i], SubSeq(pending[i], 1, k)) IN
        \/ d = [whole EXCEPT !.log = Behind(@, n)]
        \/ /\ k < Len(pending[i])
           /\ LET torn == pending[i][k + 1] IN
              \E r \in 0 .. Len(torn.e) :
                  d = [whole EXCEPT !.log = Behind(
                          WithEntries(AfterSnapshot(whole, torn), torn.f, SubSeq(torn.e, 1, r)),
                          n)]

--------------------------------------------------------------------------------
Init ==
    /\ term = [i \in Server |-> 0]
    /\ vote = [i \in Server |-> None]
    /\ role = [i \in Server |-> "down"]
    /\ log = [i \in Server |-> <<>>]
    /\ commit = [i \in Server |-> 0]
    /\ votes = [i \in Server |-> {}]
    /\ match = [i \in Server |-> [j \in Server |-> 0]]
    /\ disk = [i \in Server |-> [term |-> 0, vote |-> None, log |-> <<>>]]
    /\ pending = [i \in Server |-> <<>>]
    /\ out = [i \in Server |-> {}]
    /\ net = {}
    /\ chosen = <<>>
    /\ elected = {}

--------------------------------------------------------------------------------
(* Elections *)

Ask(i) ==       \* pre-vote: no member's term changes
    /\ role[i] \in {"follower", "precandidate", "candidate"}
    /\ role' = [role EXCEPT ![i] = "precandidate"]
    /\ UNCHANGED <<term, vote, log, commit, volatile, durability, out, net, history>>

Campaign(i) ==
    /\ role[i] \in {"follower", "precandidate", "candidate"}
    /\ term' = [term EXCEPT ![i] = @ + 1]
    /\ vote' = [vote EXCEPT ![i] = i]
    /\ role' = [role EXCEPT ![i] = "candidate"]
    /\ votes' = [votes EXCEPT ![i] = {i}]
    /\ UNCHANGED <<log, commit, match, durability, out, net, history>>

Adopt(i, m) ==  \* any message of a larger term
    /\ Up(i)
    /\ m \in net /\ m.d = i /\ m.t > term[i]
    /\ term' = [term EXCEPT ![i] = m.t]
    /\ vote' = [vote EXCEPT ![i] = None]
    /\ role' = [role EXCEPT ![i] = "follower"]
    /\ UNCHANGED <<log, commit, volatile, durability, out, net, history>>

Grant(i, m) ==
    /\ Up(i)
    /\ m \in net /\ m.k = "vote" /\ m.d = i /\ m.t = term[i]
    /\ vote[i] \in {None, m.s}
    /\ \/ m.nt > LastTerm(log[i])
       \/ m.nt = LastTerm(log[i]) /\ m.n >= Len(log[i])
    /\ vote' = [vote EXCEPT ![i] = m.s]
    /\ LET answer == [k |-> "grant", t |-> term[i], s |-> i, d |-> m.s]
       IN out' = [out EXCEPT ![i] = @ \cup {Held(answer, Nothing)}]
    /\ UNCHANGED <<term, role, log, commit, volatile, durability, net, history>>

Count(i, m) ==
    /\ role[i] = "candidate"
    /\ m \in net /\ m.k = "grant" /\ m.d = i /\ m.t = term[i]
    /\ votes' = [votes EXCEPT ![i] = @ \cup {m.s}]
    /\ UNCHANGED <<term, vote, role, log, commit, match, durability, out, net, history>>

Lead(i) ==
    /\ role[i] = "candidate"
    /\ IsMajority(votes[i])
    /\ role' = [role EXCEPT ![i] = "leader"]
    /\ match' = [match EXCEPT ![i] = [j \in Server |-> 0]]
    /\ elected' = elected \cup {<<term[i], i>>}
    /\ UNCHANGED <<term, vote, log, commit, votes, durability, out, net, chosen>>

StepDown(i) ==
    /\ role[i] \in {"precandidate", "candidate", "leader"}
    /\ role' = [role EXCEPT ![i] = "follower"]
    /\ UNCHANGED <<term, vote, log, commit, volatile, durability, out, net, history>>

--------------------------------------------------------------------------------
(* Replication and commit *)

Propose(i, v) ==
    /\ role[i] = "leader"
    /\ log' = [log EXCEPT ![i] = Append(@, <<term[i], v>>)]
    /\ UNCHANGED <<term, vote, role, commit, volatile, durability, out, net, history>>

Merge(i, m) ==  \* entries from the leader of this term
    /\ role[i] \in {"follower", "precandidate", "candidate"}
    /\ m \in net /\ m.k = "append" /\ m.d = i /\ m.t = term[i]
    /\ role' = [role EXCEPT ![i] = "follower"]
    /\ LET own == log[i]
           old == m.p < commit[i]
           agrees == m.p <= Len(own) /\ TermAt(own, m.p) = m.pt
           end == m.p + Len(m.e)
           conflict == \E k \in 1 .. Len(m.e) :
                           m.p + k <= Len(own) /\ own[m.p + k][1] # m.e[k][1]
           merged == IF conflict \/ end > Len(own) THEN SubSeq(own, 1, m.p) \o m.e ELSE own
           Ack(n, l) == Held([k |-> "ack", t |-> term[i], s |-> i, d |-> m.s, n |-> n],
                             IF n = 0 THEN Nothing ELSE l[n])
       IN \/ /\ old
             /\ out' = [out EXCEPT ![i] = @ \cup {Ack(commit[i], own)}]
             /\ UNCHANGED <<log, commit>>
          \/ /\ ~old /\ agrees
             /\ log' = [log EXCEPT ![i] = merged]
             /\ commit' = [commit EXCEPT ![i] = Larger(@, Smaller(m.c, end))]
             /\ out' = [out EXCEPT ![i] = @ \cup {Ack(end, merged)}]
          \/ /\ ~old /\ ~agrees
             /\ UNCHANGED <<log, commit, out>>
    /\ UNCHANGED <<term, vote, volatile, durability, net, history>>

Learn(i, m) ==  \* a heartbeat
    /\ role[i] \in {"follower", "precandidate", "candidate"}
    /\ m \in net /\ m.k = "beat" /\ m.d = i /\ m.t = term[i]
    /\ m.c <= Len(log[i])
    /\ role' = [role EXCEPT ![i] = "follower"]
    /\ commit' = [commit EXCEPT ![i] = Larger(@, m.c)]
    /\ UNCHANGED <<term, vote, log, volatile, durability, out, net, history>>

Install(i, m) == \* a snapshot in place of entries that the leader no longer has
    /\ role[i] \in {"follower", "precandidate", "candidate"}
    /\ m \in net /\ m.k = "snap" /\ m.d = i /\ m.t = term[i]
    /\ role' = [role EXCEPT ![i] = "follower"]
    /\ LET own == log[i]
           agrees == m.n <= Len(own) /\ TermAt(own, m.n) = m.nt
           after == IF agrees THEN own ELSE SubSeq(chosen, 1, m.n)
           Ack(n, l) == Held([k |-> "ack", t |-> term[i], s |-> i, d |-> m.s, n |-> n], l[n])
       IN IF m.n <= commit[i]
          THEN /\ out' = [out EXCEPT ![i] = @ \cup {Ack(commit[i], own)}]
               /\ UNCHANGED <<log, commit>>
          ELSE /\ log' = [log EXCEPT ![i] = after]
               /\ commit' = [commit EXCEPT ![i] = m.n]
               /\ out' = [out EXCEPT ![i] = @ \cup {Ack(m.n, after)}]
    /\ UNCHANGED <<term, vote, volatile, durability, net, history>>

Acknowledged(i, m) ==
    /\ role[i] = "leader"
    /\ m \in net /\ m.k = "ack" /\ m.d = i /\ m.t = term[i]
    /\ m.n <= Len(log[i])
    /\ match' = [match EXCEPT ![i][m.s] = Larger(@, m.n)]
    /\ UNCHANGED <<term, vote, role, log, commit, votes, durability, out, net, history>>

(* The members that store entry n: those that acknowledged it, and the leader   *)
(* once the entry is durable on its own disk.                                   *)
Holders(i, n) == {j \in Server : IF j = i THEN Holds(disk[i].log, n, log[i][n])
                                 ELSE match[i][j] >= n}

Commit(i, n) ==
    /\ role[i] = "leader"
    /\ commit[i] < n /\ n <= Len(log[i])
    /\ TermAt(log[i], n) = term[i]
    /\ IsMajority(Holders(i, n))
    /\ commit' = [commit EXCEPT ![i] = n]
    /\ chosen' = IF n > Len(chosen) THEN SubSeq(log[i], 1, n) ELSE chosen
    /\ UNCHANGED <<term, vote, role, log, volatile, durability, out, net, elected>>

--------------------------------------------------------------------------------
(* Messages *)

MaySay(i, m) ==
    /\ m.s = i /\ m.d \in Server \ {i}
    /\ m.t = term[i]
    /\ CASE m.k = "vote" -> role[i] = "candidate" /\ m.n = Len(log[i]) /\ m.nt = LastTerm(log[i])
         [] m.k = "append" -> /\ role[i] = "leader"
                              /\ m.p + Len(m.e) <= Len(log[i])
                              /\ m.pt = TermAt(log[i], m.p)
                              /\ m.e = SubSeq(log[i], m.p + 1, m.p + Len(m.e))
                              /\ m.c <= commit[i]
         [] m.k = "beat" -> /\ role[i] = "leader"
                            /\ m.c <= Smaller(match[i][m.d], commit[i])
         [] m.k = "snap" -> /\ role[i] = "leader"
                            /\ m.n \in 1 .. commit[i] /\ m.nt = TermAt(log[i], m.n)
         [] m.k = "word" -> TRUE
         [] OTHER -> FALSE      \* grants and acknowledgements come from Grant, Merge, Install

Say(i, m) ==
    /\ Up(i)
    /\ MaySay(i, m)
    /\ out' = [out EXCEPT ![i] = @ \cup {Held(m, Nothing)}]
    /\ UNCHANGED <<term, vote, role, log, commit, volatile, durability, net, history>>

(* Before a vote is sent, it must be durable, or a later term must be durable,    *)
(* which also prevents a second vote. Before an acknowledgement is sent, the last *)
(* acknowledged entry, and thus all earlier entries, must be durable.             *)
MaySend(i, held) ==
    LET m == held.m
        Voted(whom) == disk[i].term > m.t \/ (disk[i].term = m.t /\ disk[i].vote = whom)
    IN CASE m.k = "vote" -> Voted(i)
         [] m.k = "grant" -> Voted(m.d)
         [] m.k = "ack" -> m.n = 0 \/ Holds(disk[i].log, m.n, held.rests)
         [] OTHER -> TRUE

Send(i, held) ==
    /\ Up(i)
    /\ held \in out[i]
    /\ MaySend(i, held)
    /\ out' = [out EXCEPT ![i] = @ \ {held}]
    /\ net' = net \cup {held.m}
    /\ UNCHANGED <<term, vote, role, log, commit, volatile, durability, history>>

Lose(m) ==
    /\ m \in net
    /\ net' = net \ {m}
    /\ UNCHANGED <<term, vote, role, log, commit, volatile, durability, out, history>>

--------------------------------------------------------------------------------
(* Disks and crashes *)

MayGive(i, w) ==
    /\ w.e # <<>> => /\ w.f >= 1
                     /\ w.f + Len(w.e) - 1 <= Len(log[i])
                     /\ w.e = SubSeq(log[i], w.f, w.f + Len(w.e) - 1)
    /\ w.h # <<>> => w.h = <<term[i], vote[i]>>
    /\ w.base <= commit[i] /\ (w.base > 0 => TermAt(log[i], w.base) = w.bt)

Give(i, w) ==
    /\ Up(i)
    /\ MayGive(i, w)
    /\ pending' = [pending EXCEPT ![i] = Append(@, w)]
    /\ UNCHANGED <<term, vote, role, log, commit, volatile, disk, out, net, history>>

Synced(i) ==
    /\ Up(i)
    /\ pending[i] # <<>>
    /\ disk' = [disk EXCEPT ![i] = AfterWrite(@, Head(pending[i]))]
    /\ pending' = [pending EXCEPT ![i] = Tail(@)]
    /\ UNCHANGED <<term, vote, role, log, commit, volatile, out, net, history>>

Crash(i) ==
    /\ Up(i)
    /\ role' = [role EXCEPT ![i] = "down"]
    /\ out' = [out EXCEPT ![i] = {}]
    /\ votes' = [votes EXCEPT ![i] = {}]
    /\ UNCHANGED <<term, vote, log, commit, match, durability, net, history>>

(* Restart from the disk state d, with a snapshot up to entry n (0: none). If   *)
(* the log has entries of a term that was not persisted, the member adopts that *)
(* term. It has sent no message in that term yet, so it has not voted in it.    *)
Restart(i, d, n, c) ==
    /\ role[i] = "down"
    /\ Remains(i, d, n)
    /\ c <= commit[i] /\ c <= Len(d.log)
    /\ LET newer == LastTerm(d.log) > d.term IN
       /\ term' = [term EXCEPT ![i] = Larger(d.term, LastTerm(d.log))]
       /\ vote' = [vote EXCEPT ![i] = IF newer THEN None ELSE d.vote]
    /\ log' = [log EXCEPT ![i] = d.log]
    /\ commit' = [commit EXCEPT ![i] = c]
    /\ role' = [role EXCEPT ![i] = "follower"]
    /\ disk' = [disk EXCEPT ![i] = d]
    /\ pending' = [pending EXCEPT ![i] = <<>>]
    /\ UNCHANGED <<volatile, out, net, history>>

--------------------------------------------------------------------------------
(* Invariants *)

ElectionSafety == \A a, b \in elected : a[1] = b[1] => a[2] = b[2]

(* Each member's committed entries are a prefix of `chosen`. By log matching,   *)
(* two logs with the same last entry are equal.                                 *)
StateMachineSafety ==
    \A i \in Server : commit[i] = 0 \/ Holds(chosen, commit[i], log[i][commit[i]])

LeaderCompleteness ==
    \A i \in Server :
        (role[i] = "leader" /\ \A e \in elected : e[1] <= term[i])
            => \/ chosen = <<>>
               \/ Holds(log[i], Len(chosen), chosen[Len(chosen)])

ChosenIsDurable ==
    \/ chosen = <<>>
    \/ IsMajority({i \in Server : Holds(disk[i].log, Len(chosen), chosen[Len(chosen)])})

LogMatching ==
    \A i, j \in Server : \A k \in 1 .. Smaller(Len(log[i]), Len(log[j])) :
        log[i][k][1] = log[j][k][1] => SubSeq(log[i], 1, k) = SubSeq(log[j], 1, k)
================================================================================
