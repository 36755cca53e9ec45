package host

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pingd/monitor/series"
)

// Temperature is the value of a sensor.
type Temperature struct {
	Chip    string  `json:"chip"`   // as in node_exporter: "platform_coretemp_0"
	Sensor  string  `json:"sensor"` // "temp1"
	Label   string  `json:"label"`  // "Package id 0"; the sensor's name if it has none
	Celsius float64 `json:"celsius"`
	Limit   float64 `json:"limit,omitempty"` // critical temperature of the chip; 0: unknown
}

const (
	maxSensors = 256
	// defaultLimit is the critical temperature of chips that do not report one. A reported value
	// below minLimit is implausible and is ignored.
	defaultLimit, minLimit = 100, 40
)

// Temperatures returns the sensors in <sys>/class/hwmon (Documentation/hwmon). Most
// virtual machines have none.
func (r Roots) Temperatures() []Temperature {
	chips, err := filepath.Glob(filepath.Join(r.Sys, "class", "hwmon", "hwmon*"))
	if err != nil {
		return nil
	}
	var all []Temperature
	taken := map[string]bool{}
	for _, dir := range chips {
		chip := chipName(dir)
		if taken[chip] { // chips without a device, such as two thermal zones
			chip += "_" + sanitizeName(filepath.Base(dir))
		}
		taken[chip] = true
		inputs, err := filepath.Glob(filepath.Join(dir, "temp*_input"))
		if err != nil || len(inputs) == 0 {
			continue
		}
		for _, input := range inputs {
			base := strings.TrimSuffix(input, "_input")
			v, ok := readThousandths(input)
			if !ok || len(all) >= maxSensors {
				continue
			}
			t := Temperature{Chip: chip, Sensor: filepath.Base(base), Celsius: v}
			t.Limit, _ = readThousandths(base + "_crit")
			t.Label = cmp.Or(readTrimmed(base+"_label"), t.Sensor)
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b Temperature) int { return strings.Compare(a.Chip+" "+a.Sensor, b.Chip+" "+b.Sensor) })
	return all
}

func readTrimmed(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.ToValidUTF8(strings.TrimSpace(string(b)), "\uFFFD")
}

func readThousandths(path string) (float64, bool) {
	n, err := strconv.ParseInt(readTrimmed(path), 10, 64)
	return float64(n) / 1000, err == nil
}

// chipName names a chip by its bus and device, as node_exporter does, because the hwmon numbers
// change with each boot.
func chipName(dir string) string {
	if device, err := filepath.EvalSymlinks(filepath.Join(dir, "device")); err == nil {
		bus := sanitizeName(filepath.Base(filepath.Dir(device)))
		name := sanitizeName(filepath.Base(device))
		if bus != "" && name != "" {
			return bus + "_" + name
		}
		if name != "" {
			return name
		}
	}
	if name := sanitizeName(readTrimmed(filepath.Join(dir, "name"))); name != "" {
		return name
	}
	return filepath.Base(dir)
}

// sanitizeName replaces characters that are not allowed in names of metrics.
func sanitizeName(s string) string {
	s = strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') || r == ':' || r == '_' {
			return r
		}
		return '_'
	}, strings.ToLower(s))
	return strings.Trim(s, "_")
}

// RecordTemperatures records two series for each sensor: temp, in degrees Celsius, and heat, as a
// percentage of the critical temperature.
func RecordTemperatures(r *series.Recorder, all []Temperature) {
	for i := range all {
		t := &all[i]
		r.Put(t.Celsius, "temp", t.Chip, t.Sensor)
		limit := t.Limit
		if limit < minLimit {
			limit = defaultLimit
		}
		r.Put(series.Percent(t.Celsius, limit), "heat", t.Chip, t.Sensor)
	}
}
