// Package host reads the metrics of a machine. On Linux it reads /proc and /sys: CPU, pressure,
// memory, disks, network, TCP, kernel limits, containers (from their cgroup files) and processes.
// Systems without /proc, such as macOS, get portable readers that are built on gopsutil and
// provide fewer metrics. NewReaders chooses between the two.
//
// Each kind of metric has a source file with its type, the parser for the kernel's file, and the
// function that records its series. The parsers accept any input and skip unknown lines, because
// kernels add lines and columns over time.
//
// A Sampler reads a Sample every second. It keeps its files open, and does not allocate as long as
// the set of disks, interfaces and containers stays the same. Record turns two samples into series.
// The methods of Roots read the data that is slow to read or rarely changes: file systems, sensors,
// interfaces and the inventory. Scanning all processes is expensive, so a ProcessTable does that
// only every few seconds, and reads just the busiest processes in between.
//
// The paths of /proc and /sys are configurable, for monitors in containers and for tests. Since
// /proc/net always shows the network of the reading process, the package reads <proc>/1/net
// instead. That is the host's network if <proc> is the host's /proc.
package host
