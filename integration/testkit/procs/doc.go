// Package procs runs real processes for tests and benchmarks: the pingd binary in any number of
// roles, and (in package thirdparty) the systems that it is compared with. Disk and Network give
// them disks and networks that can fail. A LAN has complete Machines, which can lose power.
//
// A Lab owns a directory, a set of ports and the processes. The processes are killed by Lab.Close,
// and also when the caller panics or is killed, so that a broken test leaves nothing behind.
//
//	lab, err := procs.NewLab(dir, logger)
//	defer lab.Close()
//	cluster, err := procs.StartCluster(ctx, lab, procs.ClusterConfig{
//		Binary: bin, Stores: 3, Counters: 3, Proxies: 2,
//	})
//	leader, err := cluster.Leader(ctx)
//	err = leader.Kill()
//
// Nothing here waits for a fixed time: testkit.Poll checks a condition until it holds or the
// context ends, and its error then includes the last failure.
package procs
