// Command redislock lets two workers compete for a lock with the library redislock.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
)

func main() {
	if err := compete(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func compete(url string) error {
	options, err := redis.ParseURL(url)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	locks := redislock.New(redis.NewClient(options))
	const name = "apps:report"
	first, err := locks.Obtain(ctx, name, time.Minute, nil)
	if err != nil {
		return err
	}
	if _, err := locks.Obtain(ctx, name, time.Minute, nil); !errors.Is(err, redislock.ErrNotObtained) {
		return errors.Join(errors.New("the lock was obtained twice"), err)
	}
	if err := first.Refresh(ctx, 200*time.Millisecond, nil); err != nil { // let the lock expire soon
		return err
	}
	second, err := locks.Obtain(ctx, name, time.Minute, &redislock.Options{RetryStrategy: redislock.LinearBackoff(20 * time.Millisecond)})
	if err != nil {
		return err
	}
	if err := first.Release(ctx); !errors.Is(err, redislock.ErrLockNotHeld) {
		return errors.Join(errors.New("the first worker released the second worker's lock"), err)
	}
	return second.Release(ctx)
}
