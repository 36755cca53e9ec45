package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxCopies is the maximum number of instances of a program.
const maxCopies = 500

// checkRun validates the settings of "pingd run".
func (v *validator) checkRun() {
	o := v.options
	if !o.Run {
		return
	}
	if _, err := o.InstanceCounts(); err != nil {
		v.invalid("copies", o.Copies, err.Error(), "4")
	}
	v.checkRange("app-ports", o.AppPorts, 1, 65000, "8001")
	v.checkDuration("app-start-timeout", o.AppStartTimeout, time.Second, time.Hour, "1m")
	v.checkDuration("app-stop-timeout", o.AppStopTimeout, 0, time.Hour, "10s")
	if o.AppCheck != "" && (o.AppCheck[0] != '/' || strings.ContainsAny(o.AppCheck, " \t\r\n#")) {
		v.invalid("app-check", o.AppCheck, "must be a path without spaces", "/healthz")
	}
}

// InstanceCounts parses --copies into the number of instances by program name. The entry for ""
// holds the number that was given without a name.
func (o *Options) InstanceCounts() (map[string]int, error) {
	copies := map[string]int{"": 1}
	for part := range strings.SplitSeq(o.Copies, ",") {
		name, number, named := strings.Cut(strings.TrimSpace(part), "=")
		if !named {
			name, number = "", name
		}
		n, err := strconv.Atoi(strings.TrimSpace(number))
		// A named program may have no instances, but the number without a name must be at least 1.
		if err != nil || n < 0 || n > maxCopies || (name == "" && n == 0) {
			return nil, fmt.Errorf("must be a number from 1 to %d, or NAME=NUMBER for programs of a Procfile", maxCopies)
		}
		copies[strings.TrimSpace(name)] = n
	}
	return copies, nil
}

// UnknownPrograms returns the names in copies that are not in programs, sorted.
func UnknownPrograms(copies map[string]int, programs []string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(copies)), func(name string) bool { return name == "" || slices.Contains(programs, name) })
}
