package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/kv/client"
	"pingd/kv/replica/consistency"
)

// checkCmd is "pingd check". It checks files (see checkFilesCmd) or, with --cluster, a running
// cluster.
type checkCmd struct {
	Path    string `arg:"" optional:"" name:"PATH"`
	Cluster bool   `name:"cluster" help:"Compare the data of all stores of a running cluster. The exit status is 0 only if all were compared and are equal."`
	JSON    bool   `name:"json" help:"With --cluster: print JSON."`
}

// Problems implements config.Checker.
func (c *checkCmd) Problems(o config.Options) []config.Problem {
	switch {
	case c.Cluster && c.Path != "":
		return []config.Problem{{Where: "--cluster", Rule: "excludes PATH", Hint: "cannot be combined with PATH"}}
	case c.Cluster:
		return nil
	case c.JSON:
		return []config.Problem{{Where: "--json", Rule: "needs --cluster", Hint: "pingd check --cluster --json"}}
	case c.Path == "":
		return []config.Problem{{Where: "pingd check", Rule: "needs PATH or --cluster", Hint: "pingd check pingd-data   (the directory given by --data), or a backup"}}
	}
	return (&checkFilesCmd{Path: c.Path}).Problems(o)
}

// compareTimeout is how long a comparison may take. Hashing takes a few seconds for each GB.
const compareTimeout = 30 * time.Minute

// Run checks files, or compares the stores.
func (c *checkCmd) Run(ctx context.Context, e *env) error {
	if !c.Cluster {
		return (&checkFilesCmd{Path: c.Path}).Run(ctx, e)
	}
	report, err := compareStores(ctx, e)
	if err != nil {
		return err
	}
	if c.JSON {
		err = e.writeJSON(report)
	} else {
		err = printComparison(e.out, report)
	}
	return errors.Join(err, comparisonError(report))
}

// compareStores asks the cluster to compare the data of its stores. A comparison may take minutes,
// so compareStores first looks for a store that responds quickly, instead of waiting that long for
// a store that hangs.
func compareStores(ctx context.Context, e *env) (*consistency.Report, error) {
	var members []client.Member
	err := e.withClusterAdmin(ctx, queryTimeout, func(ctx context.Context, _ *env, cluster clusterAdmin) (err error) {
		members, err = awaitLeader(ctx, cluster, "" /* oldLeader */)
		return err
	})
	if err != nil {
		return nil, err
	}
	leader := slices.IndexFunc(members, func(m client.Member) bool { return m.Leader && m.Alive })
	if leader < 0 {
		return nil, fmt.Errorf("nothing was compared: %w", noLeaderError(members))
	}
	var report *consistency.Report
	// The leader's advertised address may not be reachable from here.
	for _, addr := range append([]string{members[leader].Redis}, e.storeAddrs()...) {
		var responded bool
		report, responded, err = compareThrough(ctx, *e, addr)
		if responded {
			break
		}
	}
	switch {
	case err == nil:
		return report, nil
	case strings.Contains(err.Error(), "unknown subcommand"):
		return nil, fmt.Errorf("nothing was compared: the leader, %s, runs pingd 0.2, which cannot compare data\nhint: upgrade all stores", members[leader].Name)
	}
	return nil, fmt.Errorf("compare the stores: %w", err)
}

// compareThrough sends PINGD COMPARE to the store at addr, provided that the store first responds
// to a status request.
func compareThrough(ctx context.Context, e env, addr string) (report *consistency.Report, responded bool, err error) {
	e.Join = []string{addr}
	err = e.withStore(compareTimeout, func(store *client.Client) error {
		quick, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if _, err := store.Status(quick); err != nil {
			return err
		}
		responded = true
		slow, cancel := context.WithTimeout(ctx, compareTimeout)
		defer cancel()
		reply, err := store.Do(slow, "PINGD", "COMPARE")
		if err != nil {
			return err
		}
		text, _ := reply.(string)
		report = new(consistency.Report)
		return json.Unmarshal([]byte(text), report)
	})
	return report, responded, err
}

func printComparison(w io.Writer, report *consistency.Report) error {
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "NAME\tKEYS\tHASH\tRESULT")
	for _, n := range report.Nodes {
		keys, result := "-", string(n.Finding)
		if n.Hash != "" {
			keys = strconv.FormatUint(n.Keys, 10)
		}
		switch n.Finding {
		case consistency.Differs:
			result = "differs from the majority"
		case consistency.Undecided:
			result = "no majority"
		case consistency.NotCompared:
			result = "not compared: " + n.Reason
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", n.Name, keys, orDash(n.Hash), result)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if report.Outcome == consistency.Equal {
		fmt.Fprintf(w, "\nall %d stores hold the same data at log index %d\n", len(report.Nodes), report.Index)
	}
	printRebuilds(w, report.Nodes, time.Now())
	return nil
}

// comparisonError returns nil if all stores were compared and are equal. Otherwise the error says
// what is wrong and what to do.
func comparisonError(report *consistency.Report) error {
	names := func(f consistency.Finding) string { return strings.Join(report.Names(f), ", ") }
	missing := names(consistency.NotCompared)
	switch {
	case report.Outcome == consistency.Equal:
		return nil
	case report.Outcome == consistency.MinorityDiffers:
		return fmt.Errorf("the data of %s differs from the majority's at log index %d\n"+
			"hint: such a store stops serving, sets its data aside and rebuilds itself; pingd status shows its progress", names(consistency.Differs), report.Index)
	case report.Outcome == consistency.NoMajority:
		missingHint := ""
		if missing != "" {
			missingHint = "hint: first bring back or upgrade " + missing + ": with more stores a majority may agree\n"
		}
		return fmt.Errorf("%s hold different data at log index %d and no majority agrees, so no store is rebuilt; clients get the leader's data\n%s"+
			"hint: choose the store GOOD whose data you keep and run: pingd transfer GOOD. Then, for each store BAD with another hash: pingd remove BAD, "+
			"move its data directory away, and start it with --join (docs/consistency.md)", names(consistency.Undecided), report.Index, missingHint)
	case len(report.Nodes) == 1:
		return errors.New("nothing was compared: the cluster has only one store")
	}
	return fmt.Errorf("not all stores were compared: %s\nhint: run pingd check --cluster again when they run this version and have caught up", missing)
}

// printRebuilds prints a line for each store that has rebuilt itself recently.
func printRebuilds(w io.Writer, nodes []consistency.NodeResult, now time.Time) {
	for _, n := range nodes {
		if !n.Status.RebuiltRecently(now) {
			continue
		}
		oldData := "its old data has been deleted"
		if n.Status.KeptIn != "" {
			oldData = "its old data is in " + n.Status.KeptIn
		}
		fmt.Fprintf(w, "warning: the data of %s had diverged, and it began to rebuild itself at %s; %s\n", n.Name, n.Status.RebuiltAt.Local().Format(time.DateTime), oldData)
	}
}

// printConsistency prints the warnings of "pingd status" about diverged data. status comes from the
// store named self, which responded to the request. Nothing is printed unless a comparison has
// found a problem. A node's Finding is the result of the last comparison, and its State is what the
// node reports about itself.
func printConsistency(w io.Writer, self string, status consistency.Status, now time.Time) {
	nodes := []consistency.NodeResult{{Name: self}}
	if status.Last != nil {
		nodes = append(nodes[:0], status.Last.Nodes...)
	}
	var disputed []string
	for i := range nodes {
		n := &nodes[i]
		if n.Name == self { // the store's own status is newer than the report
			n.Status = status.NodeStatus
			n.Finding = ""
		}
		state := n.Status.State
		switch {
		case n.Finding == consistency.Agrees: // nothing to report
		case state == consistency.Rebuilding:
			fmt.Fprintf(w, "warning: %s is being rebuilt; its new data has not been compared yet\n", n.Name)
		case n.Finding == consistency.Differs || state == consistency.Diverged:
			next := "rebuilds itself"
			if n.Status.Waiting != "" {
				next = "cannot rebuild itself yet: " + n.Status.Waiting
			}
			fmt.Fprintf(w, "warning: the data of %s differs from the majority's; it does not serve, and %s\n", n.Name, next)
		case n.Finding == consistency.Undecided || state == consistency.Disputed:
			disputed = append(disputed, n.Name)
		}
	}
	if disputed != nil {
		fmt.Fprintf(w, "warning: the stores hold different data and no majority agrees (%s); pingd check --cluster says what to do\n", strings.Join(disputed, ", "))
	}
	printRebuilds(w, nodes, now)
}
