// Package host reads the metrics of a machine. On Linux it reads /proc and /sys: CPU, pressure,
// memory, disks, network, TCP, kernel limits, containers (from their cgroup files) and processes.
// Systems without /proc, such as macOS, get portable readers that are built on gopsutil and
// provide fewer metrics. NewReaders chooses between the two.
//
// Each kind of metric has a file with its type, the parser of the kernel's file and the
// function that records its series. Parsers take the bytes of a file, accept any input and
// skip unknown lines, as kernels add lines and columns over time.
//
// A Sampler reads a Sample each second. It keeps the files open, and allocates nothing while
// the set of disks, interfaces and containers stays the same. Record turns two samples into
// series. Roots reads what is slow or changes seldom: file systems, sensors, interfaces and
// the inventory. A ProcessTable reads all processes every few seconds and the busiest each
// second, as a scan of the whole table is expensive.
//
// The paths of /proc and /sys can be set, for monitors in a container and for tests. In a
// container /proc/net has the container's own network, so <proc>/1/net is read instead:
// that is the host's if <proc> is the host's /proc.
package host
