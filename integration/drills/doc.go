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
// The tables faults, positions, recoveryConditions and checks define the drills.
package drills
