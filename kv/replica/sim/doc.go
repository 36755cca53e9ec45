// Package sim tests whole clusters in one process and in fake time, on a network and
// disks that fail as a seed decides. The replicas are real (with Raft, engine, proposer
// and membership); their sockets, disks and clocks are simulated. All code is in tests.
//
//	seed ─▶ plan: nodes, timing, faults, clients
//	          │
//	          ▼                     bubble of testing/synctest: fake time
//	   ┌ nemesis ─▶ network, disks, clocks, nodes ┐
//	   │ clients ─▶ Replica.Do, ReadLocal         │─▶ history, trace
//	   └ watcher ─▶ every entry that a node applies ┘
//	          │
//	          ▼
//	   checks: linearizable, nothing lost or applied twice, same data on all nodes,
//	   progress after the faults, no goroutine left
//
// One seed in twelve has faults that last minutes to hours (longfaults_test.go); -sim.long gives them to every seed.
//
// A failure prints the command that runs its seed again:
//
//	go test ./kv/replica/sim -run TestSeeds -sim.seed=42
//
// The long run, and the proof that it finds bugs (docs/guarantees.md):
//
//	go test ./kv/replica/sim -run TestSeeds -sim.seeds=10000 -timeout=2h
//	go test ./kv/replica/sim -run TestMutants -sim.mutants=all -timeout=2h
//
// Not simulated are a process whose timers stop (a frozen node's disk, network and
// failure detection stop here, its other timers do not), read errors of a disk, and
// failing writes of term and vote, after which Raft panics. Tests in integration cause
// them in real processes.
package sim
