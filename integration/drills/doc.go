// Package drills tests what clients see when one of three machines fails. It has only tests, which
// need the build tag e2e. docs/development.md describes how to run them and what they demand.
//
//	client machine ── switch ─┬─ h1: pingd (store, proxy, counter, monitor), pingd run with gunicorn
//	                          ├─ h2: the same
//	                          └─ h3: the same; one of the three holds the virtual address
//
// A drill applies one fault to the machine in one position, while clients send requests:
//
//	arrange the roles, start the load, inject, hold, repair, await recovery, stop the load, check
//
// The tables faults, positions, recoveryConditions and checks define the drills. A position is the
// set of roles that the machine has: leader of the stores, or holder of the virtual address. A site
// is one such cluster with its client machine. The target is the machine that fails, and the other
// two are the survivors.
//
// A client is retryable if its requests must succeed, and unretryable if they may fail but must not
// run twice. A stranded client is connected to the lost machine. A probe asks a survivor directly,
// to notice when the test's own host has stalled it. A ledger records the numbers that increments
// have returned, to find lost writes.
package drills
