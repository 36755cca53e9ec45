package host

import (
	"context"
	"path/filepath"
	"runtime"
	"time"
)

// Readers holds everything that reads the changing metrics of one machine.
type Readers struct {
	Sampler   SampleReader
	Processes ProcessReader
	// Spaces measures the machine's file systems. It may be called from any goroutine.
	Spaces func(context.Context) ([]Space, error)
}

// SampleReader reads the metrics that are sampled every second. See Sampler for the meaning of
// the methods.
type SampleReader interface {
	Read(now time.Time, to *Sample)
	Warnings() []string
	Mode() CgroupMode
	Close()
}

// ProcessReader reads the processes of a machine. See ProcessTable for the meaning of the methods.
type ProcessReader interface {
	Scan(now float64) error
	Refresh(now float64)
	Top(n int) []Process
	Count() int
	OwnUsage(now float64) (Usage, bool)
	Warnings() []string
	Close()
}

// NewReaders returns the readers for /proc if the system has /proc, and the portable readers
// otherwise. Linux always gets the readers for /proc: gopsutil would need the same files there,
// and the constant condition lets the linker drop the portable code.
func NewReaders(r Roots) Readers {
	if runtime.GOOS != "linux" && !exists(filepath.Join(r.Proc, "stat")) {
		system := gopsutilSystem()
		if runtime.GOOS == "darwin" {
			system = macOSSystem()
		}
		return newPortableReaders(context.Background(), system)
	}
	return Readers{
		Sampler:   NewSampler(r.Proc, r.Sys),
		Processes: NewProcessTable(r.Proc),
		Spaces:    func(context.Context) ([]Space, error) { return r.Spaces() },
	}
}
