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

// slowOfEach is the number of slow commands that are read from each store.
const slowOfEach = 50

// ownKeys begins the keys in which pingd keeps its state.
const ownKeys = "/pingd/"

// slowCommands returns the newest slow commands of all stores. prefix begins the keys of servers.
func slowCommands(ctx context.Context, store *client.Client, prefix string) ([]api.SlowCommand, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	replies, err := store.Each(ctx, "SLOWLOG", "GET", slowOfEach)
	if err != nil {
		return nil, err
	}
	out := []api.SlowCommand{}
	for _, r := range replies {
		list, _ := r.Reply.([]any) // a store that does not answer is seen elsewhere
		for _, entry := range list {
			if c, ok := slowCommand(r.Name, prefix, entry); ok {
				out = append(out, c)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b api.SlowCommand) int { return b.Time.Compare(a.Time) })
	return out, nil
}

// slowCommand reads an entry: [id, unix seconds, microseconds, arguments, address and name of the client].
func slowCommand(store, prefix string, entry any) (c api.SlowCommand, ok bool) {
	f, _ := entry.([]any)
	if len(f) < 4 {
		return c, false
	}
	at, isTime := f[1].(int64)
	took, isSpan := f[2].(int64)
	args, isList := f[3].([]any)
	if !isTime || !isSpan || !isList {
		return c, false
	}
	words, own := make([]string, len(args)), false
	for i, a := range args {
		word := fmt.Sprint(a)
		own = own || i == 0 && strings.HasPrefix(word, "PINGD") || strings.HasPrefix(word, ownKeys) || strings.HasPrefix(word, prefix)
		words[i] = clusterstatus.Quoted(word)
	}
	c = api.SlowCommand{Store: store, Time: time.Unix(at, 0).UTC(), MS: float64(took) / 1000, Command: strings.Join(words, " "), Own: own}
	if len(f) >= 6 {
		c.Client = strings.TrimSpace(fmt.Sprint(f[4], " ", f[5]))
	}
	return c, true
}
