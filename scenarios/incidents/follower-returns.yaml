# moby/swarmkit#2939: "Losing a non-leader (a manager that isn't in a leader state) causes a re-election."
# That report names no cause. This one was recorded on Docker Engine 20.10.24 and 28.5.2.
# A follower loses power for half a minute, which does no harm. Meanwhile, TCP doubles the pauses between the
# leader's retransmissions. The follower is back during such a pause, gets no heartbeats, and campaigns. When
# the leader reaches it again, the follower's higher term deposes the leader. With `graceful: true`, the
# connection is closed instead, and the leader reconnects in time.
simswarm: 1
name: follower-returns
title: A follower returns from a power loss and deposes the leader
cluster: {managers: 3, workers: 0, leader: m1, engine: "28", node: {boot: 1s}}
events:
  - {at: 10s, crash: m2}
  - {id: back, at: 40s, restart: m2}
expect:
  - {name: the outage is harmless, raft: {leader_changes: 0, during: 0s..back}}
  - {name: the return causes an election, leader_elected: {after: back, within: 2m}}
