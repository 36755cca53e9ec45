//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// Dashboards made for node_exporter work with pingd. Every metric that has a node_exporter name
// also has the same labels, type and value as in Debian's node_exporter on the same machine.
func TestMonitorAgreesWithNodeExporter(t *testing.T) {
	exporter := testkit.Need(t, "prometheus-node-exporter", "prometheus-node-exporter")
	lab := procs.ForTest(t)
	addr, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lab.Start(testkit.Context(t), procs.Spec{
		Name: "node-exporter", Path: exporter, Args: []string{"--web.listen-address=" + addr},
	}); err != nil {
		t.Fatal(err)
	}
	m := startSingle(t, lab, "watch", "monitor")
	theirs, ours := "http://"+addr+"/metrics", "http://"+m.Admin+"/metrics"
	testkit.Await(t, func(ctx context.Context) error { _, err := getter(theirs)(ctx); return err })
	testkit.Await(t, func(ctx context.Context) error { // wait for metrics that are sampled only every 30 s, too
		body, err := getter(ours)(ctx)
		if err == nil && (!strings.Contains(body, "node_network_up{") || !strings.Contains(body, "node_cpu_seconds_total{")) {
			err = errors.New("not everything is sampled yet")
		}
		return err
	})

	var differences []string
	for range 3 { // a value may change and change back between three readings
		var families int
		if differences, families = compareExporters(t, m.Admin, ours, theirs); len(differences) == 0 {
			if families < 60 {
				t.Errorf("only %d metrics match node_exporter's", families)
			}
			return
		}
	}
	t.Error(strings.Join(differences, "\n"))
}

// compareExporters compares the two exporters once. It returns the differences and the number of
// metric families that they have in common. Because values keep changing, it reads pingd's values
// before and after node_exporter's, which must lie in between.
func compareExporters(t *testing.T, admin, ours, theirs string) (differences []string, metrics int) {
	t.Helper()
	report := func(format string, args ...any) { differences = append(differences, fmt.Sprintf(format, args...)) }
	before := readMetrics(t, mustGet(t, ours))
	awaitSamples(t, admin)
	middle := readMetrics(t, mustGet(t, theirs))
	awaitSamples(t, admin)
	after := readMetrics(t, mustGet(t, ours))

	families := map[string]bool{} // whether any value of a family was compared
	for name, first := range before.values {
		family, _, _ := strings.Cut(name, "{")
		if !strings.HasPrefix(family, "node_") || middle.types[family] == "" {
			continue
		}
		if _, ok := families[family]; !ok {
			families[family] = false
		}
		if before.types[family] != middle.types[family] {
			report("%s is a %s, and node_exporter's a %s", family, before.types[family], middle.types[family])
		}
		theirValue, ok := middle.values[name]
		last, stillExists := after.values[name]
		if !stillExists {
			continue // an interface or disk was removed meanwhile
		}
		if !ok { // node_exporter omits some series, such as the loopback interface
			families[family] = families[family] || selectedDifferently(family)
			continue
		}
		families[family] = true
		if slack := tolerance(family, middle.types[family], first, last); theirValue < min(first, last)-slack || theirValue > max(first, last)+slack {
			report("%s: %v and %v, node_exporter has %v", name, first, last, theirValue)
		}
	}
	for family, compared := range families {
		if !compared {
			report("the exporters have no series of %s in common", family)
		}
	}
	return differences, len(families)
}

// awaitSamples waits until the monitor has taken two more samples.
func awaitSamples(t *testing.T, admin string) {
	t.Helper()
	count := func(ctx context.Context) (int, error) {
		var st struct{ Samples int }
		err := roleStatus(ctx, admin, "monitor", &st)
		return st.Samples, err
	}
	start, err := count(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, func(ctx context.Context) error {
		n, err := count(ctx)
		if err == nil && n < start+2 {
			err = fmt.Errorf("%d samples, waiting for %d", n, start+2)
		}
		return err
	})
}

// selectedDifferently reports whether the exporters disagree on which objects of a family to
// export, such as in-memory file systems and unused disks.
func selectedDifferently(family string) bool {
	return strings.HasPrefix(family, "node_filesystem_") || strings.HasPrefix(family, "node_disk_")
}

// tolerance returns how far a value may lie outside the range of the readings a and b.
func tolerance(family, kind string, a, b float64) float64 {
	switch {
	case family == "node_filesystem_size_bytes", family == "node_filesystem_files", family == "node_filesystem_readonly":
		return 0
	case strings.HasPrefix(family, "node_filesystem_"):
		return 0.1*max(a, b) + 4<<30 // sampled every 30 s, while other programs write
	case strings.Contains(family, "timex"):
		return 1 // the error estimates grow until the clock is adjusted
	case kind == "counter",
		strings.HasPrefix(family, "node_netstat_") && !strings.Contains(family, "CurrEstab"),
		strings.HasPrefix(family, "node_vmstat_"):
		return 0.02 // counters only increase, so they differ by no more than the rounding to clock ticks
	case strings.HasSuffix(family, "MemTotal_bytes"), strings.HasSuffix(family, "SwapTotal_bytes"), strings.HasSuffix(family, "boot_time_seconds"), strings.HasSuffix(family, "maximum"):
		return 0
	}
	// A gauge may have had any value in between.
	slack := 0.5 * max(math.Abs(a), math.Abs(b))
	if strings.HasPrefix(family, "node_memory_") {
		return slack + 256<<20
	}
	return slack + 2000
}

// exposition holds the samples of an exposition by name and sorted labels, and the types of their
// families.
type exposition struct {
	values map[string]float64
	types  map[string]string
}

func readMetrics(t *testing.T, text string) exposition {
	t.Helper()
	m := exposition{values: map[string]float64{}, types: map[string]string{}}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if fields := strings.Fields(line); len(fields) == 4 && fields[1] == "TYPE" {
			m.types[fields[2]] = fields[3]
		}
		if line == "" || line[0] == '#' {
			continue
		}
		i := strings.LastIndexByte(line, ' ')
		v, err := strconv.ParseFloat(line[i+1:], 64)
		if err != nil {
			t.Fatalf("sample %q: %v", line, err)
		}
		name, labels, ok := strings.Cut(line[:i], "{")
		if ok {
			parts := strings.Split(strings.TrimSuffix(labels, "}"), `",`)
			slices.Sort(parts)
			name += "{" + strings.TrimSuffix(strings.Join(parts, `",`), `"`) + "}"
		}
		m.values[name] = v
	}
	return m
}
