------------------------------- MODULE RaftTrace -------------------------------
(* Checks that a recorded run is a behavior of SwarmRaft.                        *)
(*                                                                               *)
(* RunTrace (written by `python -m tools.tla`) lists the run's events in         *)
(* order. Each event names one action of SwarmRaft with all its parameters, and  *)
(* only that action may be taken. There is thus at most one behavior. TLC either *)
(* follows it to the end, or stops ("Deadlock reached") at event `at`, which is  *)
(* not a valid Raft step.                                                        *)
(*                                                                               *)
(* An event with `see` ends a member's step: the recorded state must then equal  *)
(* the state in the specification. With `tail`, a suffix of the member's log is  *)
(* also compared, entry by entry.                                                *)
(*                                                                               *)
(* The first event, `begin`, sets the initial state: the swarm has formed, all   *)
(* logs are equal, and no message is in flight. The trace can't start earlier,   *)
(* because managers were still joining and SwarmRaft has a fixed set of voters.  *)
(*                                                                               *)
(* Each message is dropped after the last event that needs it, and messages that *)
(* were never received are not sent. This keeps the states small, and adds no    *)
(* behavior that a lossy network doesn't already have.                           *)
EXTENDS SwarmRaft, RunTrace

VARIABLE at             \* the event that comes next

e == Events[at]
Has(name) == name \in DOMAIN e

Same(l) == \* the recorded tail, if any, matches the log
    Has("tail") =>
        /\ Len(l) = e.tail[1] - 1 + Len(e.tail[2])
        /\ SubSeq(l, e.tail[1], Len(l)) = e.tail[2]

Seen ==
    LET i == e.i IN
    Has("see") =>
        /\ e.see = <<term'[i], vote'[i], role'[i], commit'[i], Len(log'[i]), LastTerm(log'[i])>>
        /\ Same(log'[i])

(* The trace doesn't name the entry that a grant or an acknowledgement depends  *)
(* on, so that entry is looked up among the queued messages.                    *)
Waiting == {held \in out[e.i] : held.m = e.m}

OnDisk == [term |-> e.d.term, vote |-> e.d.vote, log |-> SubSeq(chosen, 1, e.d.base) \o e.d.log]

Begin ==
    /\ at = 1
    /\ term' = [i \in Server |-> e.d[i].term]
    /\ vote' = [i \in Server |-> e.d[i].vote]
    /\ role' = [i \in Server |-> e.d[i].role]
    /\ log' = [i \in Server |-> e.log]
    /\ commit' = [i \in Server |-> Len(e.log)]
    /\ match' = [i \in Server |-> [j \in Server |-> IF e.d[i].role = "leader" THEN Len(e.log) ELSE 0]]
    /\ disk' = [i \in Server |-> [term |-> e.d[i].term, vote |-> e.d[i].vote, log |-> e.log]]
    /\ chosen' = e.log
    /\ elected' = {<<e.d[i].term, i>> : i \in {j \in Server : e.d[j].role = "leader"}}
    /\ UNCHANGED <<votes, pending, out, net>>

Step ==
    CASE e.a = "begin" -> Begin
      [] e.a = "ask" -> Ask(e.i)
      [] e.a = "campaign" -> Campaign(e.i)
      [] e.a = "adopt" -> Adopt(e.i, e.m)
      [] e.a = "grant" -> Grant(e.i, e.m)
      [] e.a = "count" -> Count(e.i, e.m)
      [] e.a = "lead" -> Lead(e.i)
      [] e.a = "stepdown" -> StepDown(e.i)
      [] e.a = "propose" -> Propose(e.i, e.v)
      [] e.a = "merge" -> Merge(e.i, e.m)
      [] e.a = "learn" -> Learn(e.i, e.m)
      [] e.a = "install" -> Install(e.i, e.m)
      [] e.a = "acknowledged" -> Acknowledged(e.i, e.m)
      [] e.a = "commit" -> Commit(e.i, e.n)
      [] e.a = "say" -> Say(e.i, e.m)
      [] e.a = "send" -> \E held \in Waiting : Send(e.i, held)
      [] e.a = "lose" -> Lose(e.m)
      [] e.a = "give" -> Give(e.i, e.w)
      [] e.a = "synced" -> Synced(e.i)
      [] e.a = "crash" -> Crash(e.i)
      [] e.a = "restart" -> Restart(e.i, OnDisk, e.d.snap, e.c)
      [] e.a = "stutter" -> UNCHANGED vars       \* no Raft action occurred
      [] OTHER -> FALSE

TraceInit == Init /\ at = 1

TraceNext ==
    \/ /\ at <= Len(Events)
       /\ Step
       /\ Seen
       /\ at' = at + 1
    \/ /\ at > Len(Events)          \* the end: all events were steps of Raft
       /\ UNCHANGED <<vars, at>>

TraceSpec == TraceInit /\ [][TraceNext]_<<vars, at>>

(* There is only one behavior, so the event number identifies a state. *)
Place == at
================================================================================
