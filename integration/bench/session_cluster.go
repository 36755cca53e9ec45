//go:build e2e

package main

import (
	"context"
	"time"

	"pingd/integration/testkit/procs"
)

// startWithin bounds the start of any system; a healthy one takes less than a tenth.
const startWithin = time.Minute

// StartCluster builds pingd and starts a cluster within startWithin.
func (s *session) StartCluster(ctx context.Context, lab *procs.Lab, config procs.ClusterConfig) (*procs.Cluster, error) {
	binary, err := s.Binary(ctx, lab)
	if err != nil {
		return nil, err
	}
	config.Binary = binary
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	return procs.StartCluster(ctx, lab, config)
}
