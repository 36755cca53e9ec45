// Command asynq runs four kinds of task with Asynq: an immediate task, a task that fails once and
// is retried, a delayed task, and a unique task that must not be queued twice.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hibiken/asynq"
)

const queue = "apps:pictures"

func main() {
	if err := runTasks(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func runTasks(url string) error {
	redis, err := asynq.ParseRedisURI(url)
	if err != nil {
		return err
	}
	if err := enqueue(asynq.NewClient(redis)); err != nil {
		return err
	}
	done := make(chan string)
	server := asynq.NewServer(redis, asynq.Config{
		Concurrency: 3, Queues: map[string]int{queue: 1}, LogLevel: asynq.FatalLevel,
		DelayedTaskCheckInterval: 100 * time.Millisecond, TaskCheckInterval: 50 * time.Millisecond,
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return 0 },
	})
	err = server.Start(asynq.HandlerFunc(func(ctx context.Context, t *asynq.Task) error {
		if tries, _ := asynq.GetRetryCount(ctx); t.Type() == "broken" && tries == 0 {
			return errors.New("cannot be read")
		}
		done <- t.Type()
		return nil
	}))
	if err != nil {
		return err
	}
	timeout := time.After(20 * time.Second)
	pending := map[string]bool{"small": true, "broken": true, "later": true, "once": true}
	for len(pending) > 0 {
		select {
		case name := <-done:
			delete(pending, name)
		case <-timeout:
			return fmt.Errorf("tasks not done within 20 s: %v", pending)
		}
	}
	server.Shutdown()
	return nil
}

func enqueue(client *asynq.Client) error {
	add := func(name string, options ...asynq.Option) error {
		_, err := client.Enqueue(asynq.NewTask(name, nil), append(options, asynq.Queue(queue))...)
		return err
	}
	err := errors.Join(add("small"), add("broken", asynq.MaxRetry(3)), add("later", asynq.ProcessIn(time.Second)), add("once", asynq.Unique(time.Minute)))
	if err != nil {
		return err
	}
	if err := add("once", asynq.Unique(time.Minute)); !errors.Is(err, asynq.ErrDuplicateTask) {
		return fmt.Errorf("queuing a unique task again: got %v, want ErrDuplicateTask", err)
	}
	return nil
}
