//go:build e2e

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"syscall"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
)

// resourceUse is a sample of the total resource use of all processes.
type resourceUse struct {
	At         float64 `json:"at_s"`
	Memory     float64 `json:"memory_mib"` // proportional set size
	Files      float64 `json:"open_files"`
	Goroutines float64 `json:"goroutines"`
	Disk       float64 `json:"disk_mib"`
}

// measureResources samples the resource use of all processes and the size of their data
// directories.
func measureResources(ctx context.Context, cluster *procs.Cluster, dir string) (usage resourceUse, err error) {
	for _, n := range cluster.Nodes() {
		f, err := n.Footprint()
		if err != nil {
			return usage, err
		}
		usage.Memory += mebibytes(f.Memory)
		text, _, err := fetch(ctx, "http://"+n.Admin+"/metrics")
		if err != nil {
			return usage, err
		}
		usage.Files += readMetric(text, "process_open_fds")
		usage.Goroutines += readMetric(text, "go_goroutines")
	}
	size, err := dataDirSize(dir)
	usage.Disk = mebibytes(size)
	return usage, err
}

// readMetric returns the value of a metric without labels, or 0 if the metric is missing.
func readMetric(text []byte, name string) float64 {
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		if value, ok := bytes.CutPrefix(lines.Bytes(), []byte(name+" ")); ok {
			v, _ := strconv.ParseFloat(string(value), 64) // 0 if the value is not a number
			return v
		}
	}
	return 0
}

// dataDirSize returns the disk space of the files below dir, except for the processes' log files
// and the binary.
func dataDirSize(dir string) (sum int64, err error) {
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		if d.IsDir() || filepath.Ext(path) == ".log" || d.Name() == "pingd" {
			return nil
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			sum += allocatedSize(info)
		}
		return err
	})
	return sum, err
}

// allocatedSize returns the disk space of a file, which is less than its size if the file is
// sparse.
func allocatedSize(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Blocks * 512
	}
	return info.Size()
}

// findLeaks describes each resource whose use grew. It compares the last quarter of the samples
// with the second quarter, because the first quarter is the warm-up.
func findLeaks(samples []resourceUse) (leaks []string) {
	quarter := len(samples) / 4
	if quarter == 0 {
		return nil
	}
	for _, m := range []struct {
		name   string
		of     func(resourceUse) float64
		factor float64 // growth up to early*factor + slack is noise
		slack  float64
	}{
		{name: "memory", of: func(u resourceUse) float64 { return u.Memory }, factor: 1.25, slack: 16},
		{name: "open files", of: func(u resourceUse) float64 { return u.Files }, factor: 1.1, slack: 16},
		{name: "goroutines", of: func(u resourceUse) float64 { return u.Goroutines }, factor: 1.1, slack: 40},
		{name: "disk", of: func(u resourceUse) float64 { return u.Disk }, factor: 1.25, slack: 200}, // Raft logs are truncated in large steps
	} {
		median := func(part []resourceUse) float64 {
			var values []float64
			for _, h := range part {
				values = append(values, m.of(h))
			}
			return loadgen.Median(values)
		}
		early, late := median(samples[quarter:2*quarter]), median(samples[len(samples)-quarter:])
		if late > early*m.factor+m.slack {
			leaks = append(leaks, fmt.Sprintf("%s %.0f to %.0f", m.name, early, late))
		}
	}
	return leaks
}
