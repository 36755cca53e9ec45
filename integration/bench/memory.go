//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
	"pingd/integration/testkit/thirdparty"
)

// memoryCommand compares the memory use per key.
type memoryCommand struct {
	Scale int `default:"100" help:"Number of keys, as a percentage of a million strings, 100,000 hashes and 20,000 keys of the other types."`
}

// Validate rejects a scale that is out of range.
func (c *memoryCommand) Validate() error {
	if c.Scale < 1 || c.Scale > 1000 {
		return fmt.Errorf("--scale=%d must be from 1 to 1000", c.Scale)
	}
	return nil
}

// memoryShape describes the type, size and number of the keys in one measurement.
type memoryShape struct {
	name     string
	keys     int
	elements int      // per key
	command  string   // the command that creates a key
	formats  []string // formats of the arguments that add one element
}

var memoryShapes = []memoryShape{
	{name: "string", keys: 1_000_000, elements: 1, command: "SET", formats: []string{"value:%07d"}},
	{name: "hash of 10 fields", keys: 100_000, elements: 10, command: "HSET", formats: []string{"field%d", "value%d"}},
	{name: "list of 100", keys: 20_000, elements: 100, command: "RPUSH", formats: []string{"element%d"}},
	{name: "set of 100", keys: 20_000, elements: 100, command: "SADD", formats: []string{"element%d"}},
	{name: "sorted set of 100", keys: 20_000, elements: 100, command: "ZADD", formats: []string{"%d", "element%d"}},
}

// memoryResult is the memory use of one shape in one system, in bytes per key.
type memoryResult struct {
	Type     string  `json:"type"`
	System   string  `json:"system"`
	Keys     int     `json:"keys"`
	Used     float64 `json:"used"`     // live data
	Resident float64 `json:"resident"` // resident memory of the process right after the writes
}

// memoryReport is the result of memory.
type memoryReport struct {
	Machine machine        `json:"machine"`
	Results []memoryResult `json:"figures"`
}

// Run fills a new process with the keys of each shape and reports the growth of its memory.
func (c *memoryCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &memoryReport{Machine: m}
		for i, shape := range memoryShapes {
			shape.keys = max(shape.keys*c.Scale/100, 1)
			for _, system := range []string{"pingd", "redis"} {
				f, err := shape.measure(ctx, env, lab, system, fmt.Sprintf("%s%d-", system, i))
				if err != nil {
					return fmt.Errorf("%s, %s: %w", system, shape.name, err)
				}
				report.Results = append(report.Results, f)
			}
		}
		return report.print(env)
	})
}

// measure starts one pingd store or one Redis, fills it and terminates it.
func (s memoryShape) measure(ctx context.Context, env *session, lab *procs.Lab, system, name string) (result memoryResult, err error) {
	var process *procs.Process
	var addr string
	if system == "pingd" {
		cluster, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 1, Prefix: name})
		if err != nil {
			return result, err
		}
		process, addr = cluster.Stores[0].Process, cluster.Stores[0].Redis
	} else {
		redis, err := thirdparty.StartRedis(ctx, lab, name)
		if err != nil {
			return result, err
		}
		process, addr = redis.Process, redis.Addr
	}
	defer func() { err = errors.Join(err, process.Terminate(ctx)) }()
	if err := s.waitUntilAccepted(ctx, addr); err != nil {
		return result, err
	}
	if _, err := respclient.Ask(ctx, addr, "FLUSHALL"); err != nil {
		return result, fmt.Errorf("FLUSHALL: %w", err)
	}
	usedBefore, err := usedMemory(ctx, system, addr)
	if err != nil {
		return result, err
	}
	before, err := process.Usage()
	if err != nil {
		return result, err
	}
	if err := s.fill(ctx, addr); err != nil {
		return result, err
	}
	after, err := process.Usage()
	if err != nil {
		return result, err
	}
	usedAfter, err := usedMemory(ctx, system, addr)
	if err != nil {
		return result, err
	}
	result = memoryResult{
		Type: s.name, System: system, Keys: s.keys,
		Used: (usedAfter - usedBefore) / float64(s.keys), Resident: float64(after.RSS-before.RSS) / float64(s.keys),
	}
	env.Log.Info("measured", "type", result.Type, "system", result.System, "used", int(result.Used), "resident", int(result.Resident))
	return result, nil
}

// usedMemory returns the bytes that a system has allocated, excluding garbage.
func usedMemory(ctx context.Context, system, addr string) (float64, error) {
	field := "used_memory"
	if system == "pingd" { // pingd's used_memory is only an estimate of the size of the data
		field = "allocator_allocated"
	}
	if _, err := respclient.Ask(ctx, addr, "MEMORY", "PURGE"); err != nil {
		return 0, fmt.Errorf("MEMORY PURGE: %w", err)
	}
	info, err := respclient.Ask(ctx, addr, "INFO", "memory")
	if err != nil {
		return 0, fmt.Errorf("INFO memory: %w", err)
	}
	_, value, _ := strings.Cut(info.Text, "\r\n"+field+":")
	value, _, _ = strings.Cut(value, "\r\n")
	used, err := strconv.ParseFloat(value, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", field, err)
	}
	return used, nil
}

// commandFor returns the command that creates the key with the given number.
func (s memoryShape) commandFor(key int) []string {
	args := []string{s.command, fmt.Sprintf("key:%07d", key)}
	for i := range s.elements {
		if s.elements == 1 {
			i = key // each string gets a different value
		}
		for _, format := range s.formats {
			args = append(args, fmt.Sprintf(format, i))
		}
	}
	return args
}

// waitUntilAccepted waits until the system accepts the shape's command. A pingd that has just
// started rejects some data types until it knows the versions of all members.
func (s memoryShape) waitUntilAccepted(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return testkit.Poll(ctx, func(ctx context.Context) error {
		_, err := respclient.Ask(ctx, addr, s.commandFor(0)...)
		return err
	})
}

// fill writes the keys, in pipelined batches of about 1,000 elements.
func (s memoryShape) fill(ctx context.Context, addr string) error {
	conn, err := respclient.Dial(ctx, addr)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close()
	var batch []byte
	pending := 0
	for key := range s.keys {
		batch = respclient.AppendCommand(batch, s.commandFor(key)...)
		pending++
		if pending*s.elements < 1000 && key < s.keys-1 {
			continue
		}
		if err := conn.Send(batch); err != nil {
			return fmt.Errorf("send: %w", err)
		}
		for ; pending > 0; pending-- {
			if reply, err := conn.Read(); err != nil {
				return fmt.Errorf("write keys: %w", err)
			} else if reply.Kind == '-' {
				return fmt.Errorf("write keys: %w", respclient.Error(reply.Text))
			}
		}
		batch = batch[:0]
	}
	return ctx.Err()
}

func (r *memoryReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	t := table{Header: []string{"bytes per key", "keys", "pingd", "Redis", "pingd / Redis", "resident: pingd", "Redis"}}
	for i := 0; i+1 < len(r.Results); i += 2 {
		pingd, redis := r.Results[i], r.Results[i+1]
		t.Add(pingd.Type, formatCount(pingd.Keys), formatRate(pingd.Used), formatRate(redis.Used),
			fmt.Sprintf("%.2f", pingd.Used/redis.Used), formatRate(pingd.Resident), formatRate(redis.Resident))
	}
	return t.Write(env.Stdout)
}
