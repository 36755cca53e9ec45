// Package sim tests complete clusters in one process and in fake time. A seed decides how the
// network and the disks fail. The replicas are real, with Raft, engine, proposer and membership,
// but their sockets, disks and clocks are simulated. The package has only test files.
//
// The world is one simulated cluster, its plan holds everything that the seed decides in advance,
// and the nemesis is the goroutine that injects faults.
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
// Two seeds in five also have clients of etcd's API, whose transactions, reads, watches and leases are
// compared with a model (etcdcheck_test.go).
//
// One seed in twelve has faults that last minutes to hours (longfaults_test.go). Scripted tests use the same
// world with a fixed sequence of faults. The network is testkit/simnet, and the disks are built on
// testkit/simdisk.
//
// runScenario(t, seed, plan, script) runs such a script, usually with calmPlan or healthyPlan, which have three
// nodes and no faults. The checks above follow every script, so a script may assert nothing itself. A node is a
// machine with its disk, and w.process(node) is its current process, or nil while it is down. In a script:
//
//   - awaitRoles waits for a healthy cluster, and returns the leader and the two followers.
//   - isolateOnly cuts the listed nodes off and restores all other links. Without arguments it restores all.
//   - sendRecorded and sendIncrement send a command that becomes part of the checked history.
//   - A node that is down restarts by itself at the time in w.downUntil.
//   - w.fail records a failure, and w.locked runs a function with the world's mutex held.
//
// No result depends on real time. The search for a linearization is bounded by a number of steps, and a
// history that reaches the bound fails the test. Only a watchdog, which ends a stuck run, uses the real clock.
// Goroutines are still scheduled in any order, so two runs of one seed are similar but not identical.
//
// Without a build tag, TestSeeds runs a few fixed seeds. With the tag e2e, TestMoreSeeds runs the next ones.
// Everything that builds or starts programs needs the tag deep, and so do all flags:
//
//	go test -tags e2e,deep ./kv/replica/sim -run '^TestSeeds$' -sim.trace -sim.seed=42
//	go test -tags e2e,deep ./kv/replica/sim -run '^TestSeeds$' -sim.seeds=10000 -timeout=4h
//
// A failing seed prints the first of these commands. Both commands run each seed in a process of its own, with
// a deterministic Go runtime. -sim.here runs the seeds in the test's process instead, -sim.faults selects
// the faults, and -sim.long gives long faults to every seed.
//
// Mutants show that the tests find bugs (docs/guarantees.md). Each mutant breaks one rule:
//
//	go test -tags e2e,deep ./kv/replica/sim -run Mutants -v -timeout=2h
//	go test -tags e2e,deep ./kv/replica/sim -run Mutants -v -sim.mutants='log time goes back'
//
// For each mutant, the tests and seeds that are likely to find it run first, including tests of other packages.
// With -sim.hints=false, TestMutants runs only the seeds 1, 2, 3 and so on.
//
// Not simulated are a process whose timers stop (a frozen node's disk, network and
// failure detection stop here, its other timers do not), read errors of a disk, and
// failing writes of term and vote, after which Raft panics. Tests in integration cause
// them in real processes.
package sim
