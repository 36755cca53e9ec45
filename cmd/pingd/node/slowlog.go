package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"pingd/kv/client"
	"pingd/monitor/api"
	"pingd/monitor/clusterstatus"
)

// slowLogEntriesPerStore is how many slow log entries are read from each store.
const slowLogEntriesPerStore = 50

// internalKeyPrefix is the prefix of the keys in which pingd keeps its own state.
const internalKeyPrefix = "/pingd/"

// slowCommands returns the most recent slow commands of all stores, for the monitor page. prefix is
// the key prefix under which backends register.
func slowCommands(ctx context.Context, store *client.Client, prefix string) ([]api.SlowCommand, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	replies, err := store.Each(ctx, "SLOWLOG", "GET", slowLogEntriesPerStore)
	if err != nil {
		return nil, err
	}
	out := []api.SlowCommand{}
	for _, r := range replies {
		list, _ := r.Reply.([]any) // the page reports an unreachable store elsewhere
		for _, entry := range list {
			if c, ok := parseSlowLogEntry(r.Name, prefix, entry); ok {
				out = append(out, c)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b api.SlowCommand) int { return b.Time.Compare(a.Time) })
	return out, nil
}

// parseSlowLogEntry parses one element of the reply to SLOWLOG GET: [ID, Unix time, microseconds,
// arguments, client address, client name]. It marks commands that pingd itself sent.
func parseSlowLogEntry(store, prefix string, entry any) (c api.SlowCommand, ok bool) {
	fields, _ := entry.([]any)
	const timeField, durationField, argsField, addrField, nameField = 1, 2, 3, 4, 5
	if len(fields) <= argsField {
		return c, false
	}
	at, isTime := fields[timeField].(int64)
	took, isDuration := fields[durationField].(int64)
	args, isList := fields[argsField].([]any)
	if !isTime || !isDuration || !isList {
		return c, false
	}
	words, fromPingd := make([]string, len(args)), false
	for i, a := range args {
		word := fmt.Sprint(a)
		isInternalCommand := i == 0 && strings.HasPrefix(word, "PINGD")
		fromPingd = fromPingd || isInternalCommand || strings.HasPrefix(word, internalKeyPrefix) || strings.HasPrefix(word, prefix)
		words[i] = clusterstatus.QuoteArgument(word)
	}
	c = api.SlowCommand{Store: store, Time: time.Unix(at, 0).UTC(), MS: float64(took) / 1000, Command: strings.Join(words, " "), Own: fromPingd}
	if len(fields) > nameField {
		c.Client = strings.TrimSpace(fmt.Sprint(fields[addrField], " ", fields[nameField]))
	}
	return c, true
}
