//go:build e2e

package main

import (
	"context"
	"time"

	"pingd/integration/testkit/procs"
)

// startTimeout limits the startup of any system. A healthy system needs less than a tenth of it.
const startTimeout = time.Minute

// StartCluster builds pingd and starts a cluster within startTimeout.
func (s *session) StartCluster(ctx context.Context, lab *procs.Lab, config procs.ClusterConfig) (*procs.Cluster, error) {
	binary, err := s.Binary(ctx, lab)
	if err != nil {
		return nil, err
	}
	config.Binary = binary
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return procs.StartCluster(ctx, lab, config)
}
