// Package buildinfo identifies the running binary: its version, commit and platform.
package buildinfo

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// Release is the version of a release build, and empty otherwise. Package main sets it before anything else runs.
var Release string

// Info identifies this binary.
type Info struct {
	Version string `json:"version"`          // the release, or "devel"
	Commit  string `json:"commit,omitempty"` // abbreviated, with "+changes" if the tree was modified; may be empty
	Go      string `json:"go"`               // the version of the compiler
	OS      string `json:"os"`
	Arch    string `json:"arch"`
}

// Current returns what the linker and the go command recorded in the binary.
func Current() Info {
	b := Info{Version: Release, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if commit := settings["vcs.revision"]; commit != "" {
		b.Commit = commit[:min(12, len(commit))]
		if settings["vcs.modified"] == "true" {
			b.Commit += "+changes"
		}
	}
	if b.Version == "" {
		b.Version = "devel"
	}
	return b
}

// String returns the line that "pingd version" prints.
func (b Info) String() string {
	s := "pingd " + b.Version
	if b.Commit != "" {
		s += " (commit " + b.Commit + ")"
	}
	return fmt.Sprintf("%s %s %s/%s", s, b.Go, b.OS, b.Arch)
}

// Short returns the version with the commit, for the status and the metrics.
func (b Info) Short() string {
	if b.Commit == "" {
		return b.Version
	}
	return b.Version + "-" + b.Commit
}
