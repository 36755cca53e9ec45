package v3api

import (
	"bytes"
	"crypto/sha256"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	snapshotPartSize  = 64 << 10
	snapshotAlignment = 512 // divides snapshotPartSize
)

// sendSnapshot sends a pingd backup. etcdctl accepts a file only if it has the outline of etcd's
// own snapshots, so the backup is followed by zeros up to a multiple of 512 bytes, and by the SHA-256
// of both. The size is not known in advance, and RemainingBytes is always 0.
func (a *API) sendSnapshot(c *call, _ *pb.SnapshotRequest) error {
	revision, backup, err := a.store.Backup(c)
	if err != nil {
		return err
	}
	defer backup.Close()
	header := a.header(revision)
	send := func(blob []byte) error {
		return c.sendPart(&pb.SnapshotResponse{Header: header, Blob: blob, Version: ClusterVersion})
	}

	digest := sha256.New()
	for {
		// Unlike io.ReadFull, this tells the end of the backup from an io.ErrUnexpectedEOF of its source.
		part := bytes.NewBuffer(make([]byte, 0, snapshotPartSize+bytes.MinRead))
		size, err := part.ReadFrom(io.LimitReader(backup, snapshotPartSize))
		if err != nil {
			return err
		}
		if size == 0 {
			return send(digest.Sum(nil))
		}
		if excess := size % snapshotAlignment; excess > 0 {
			part.Write(make([]byte, snapshotAlignment-excess))
		}
		digest.Write(part.Bytes())
		if err := send(part.Bytes()); err != nil {
			return err
		}
	}
}
