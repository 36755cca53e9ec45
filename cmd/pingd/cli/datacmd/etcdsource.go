package datacmd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"pingd/kv/client"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/remote"
)

// minKeyOverhead is a lower bound of what the quota counts for a key besides its name and value.
const minKeyOverhead = 100

// copyEtcd copies the keys and leases of a running etcd into the cluster. It leaves the cluster's
// Redis keys alone.
func (r *Restore) copyEtcd(ctx context.Context, c *client.Client, std Streams) error {
	address := RedactURL(r.File)
	source, err := r.etcdSource()
	if err != nil {
		return err
	}
	// Ask the cluster first, so that a refusal does not have to wait until the source is read.
	cluster, err := takeEtcdCensus(ctx, c)
	if err != nil {
		return err
	}
	if cluster.keys > 0 && !r.Replace && !r.Merge {
		return fmt.Errorf("restore %s: the cluster is not empty: it has %s; nothing was changed\n"+
			"hint: --replace removes its etcd keys and leases first, --merge keeps those that the source does not have", address, count(cluster.keys, "etcd key"))
	}

	snapshot, err := remote.Read(ctx, source, newProgress(std.Err, "read").add)
	if err != nil {
		return fmt.Errorf("read %s: %w", address, withNothingChanged(err))
	}
	defer snapshot.Close()
	describeEtcdSource(std.Out, address, snapshot.Summary)
	switch {
	case cluster.keys == 0:
		fmt.Fprintln(std.Out, "the cluster has no etcd keys: the source's keys are added")
	case r.Replace:
		fmt.Fprintf(std.Out, "the cluster has %s: they are removed, then the source's keys are added\n", count(cluster.keys, "etcd key"))
	default:
		fmt.Fprintf(std.Out, "the cluster has %s: they are kept, unless the source has a key with the same name\n", count(cluster.keys, "etcd key"))
	}
	if needed := snapshot.Bytes + snapshot.Keys*minKeyOverhead; needed > cluster.quota {
		return fmt.Errorf("restore %s: it needs at least %.1f MB, and the cluster's quota is %.1f MB; nothing was changed\n%s",
			address, float64(needed)/1e6, float64(cluster.quota)/1e6, quotaHint)
	}
	if r.DryRun {
		fmt.Fprintln(std.Out, "nothing was changed (--dry-run)")
		return nil
	}

	started := false
	target := func(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error) {
		resp, err := sendEtcd(ctx, c, req)
		started = started || err == nil || errors.Is(err, client.ErrUncertain)
		return resp, err
	}
	copied, err := snapshot.CopyTo(ctx, target, r.Replace, newProgress(std.Err, "load and verify").add)
	if err != nil && !started {
		return fmt.Errorf("restore %s: %w", address, withNothingChanged(err))
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w\nhint: the copy is incomplete; run the same command again with %s", address, err, r.retryFlag(cluster.keys == 0))
	}
	fmt.Fprintf(std.Out, "%s and %s copied and verified; %s\n",
		count(snapshot.Keys, "key"), count(int64(snapshot.Leases), "lease"), describeRevision(copied.Revision))
	if copied.Overwritten > 0 {
		fmt.Fprintf(std.Out, "clients of the cluster have already overwritten %s\n", count(copied.Overwritten, "key"))
	}
	if snapshot.Leases > 0 {
		fmt.Fprintln(std.Out, "each lease has its full TTL from now, and expires unless its owner renews it at the cluster")
	}
	switch changes, err := snapshot.SourceChanges(ctx); {
	case err != nil:
		fmt.Fprintf(std.Out, "warning: could not check whether the source has changed since it was read: %v\n", err)
	case changes != 0:
		fmt.Fprintf(std.Out, "warning: the copy lacks %s that the source has had since it was read; stop its writers, and run the command again with %s\n",
			count(changes, "change"), r.retryFlag(cluster.keys == 0))
	default:
		fmt.Fprintln(std.Out, "the source has not changed since it was read")
	}
	return nil
}

// withNothingChanged adds to an error that the cluster is unchanged, before the error's hint.
func withNothingChanged(err error) error {
	text, hint, hasHint := strings.Cut(err.Error(), "\nhint: ")
	if !hasHint {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	return fmt.Errorf("%s; nothing was changed\nhint: %s", text, hint)
}

// etcdSource returns the source that the URL, the --source flags and etcdctl's variables describe.
func (r *Restore) etcdSource() (remote.Source, error) {
	source, err := remote.ParseURL(r.File)
	if err != nil {
		return source, fmt.Errorf("%s %w", RedactURL(r.File), err)
	}
	if source.User == "" {
		var hasPassword bool
		source.User, source.Password, hasPassword = strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
		if !hasPassword {
			source.Password = os.Getenv("ETCDCTL_PASSWORD")
		}
	}
	if source.TLS == nil {
		return source, nil
	}
	if r.SourceCA != "" {
		pem, err := os.ReadFile(r.SourceCA)
		if err != nil {
			return source, fmt.Errorf("--source-ca: %w", err)
		}
		source.TLS.RootCAs = x509.NewCertPool()
		if !source.TLS.RootCAs.AppendCertsFromPEM(pem) {
			return source, fmt.Errorf("--source-ca=%s: contains no certificate in PEM format", r.SourceCA)
		}
	}
	if r.SourceCert != "" {
		certificate, err := tls.LoadX509KeyPair(r.SourceCert, r.SourceKey)
		if err != nil {
			return source, fmt.Errorf("--source-cert and --source-key: %w", err)
		}
		source.TLS.Certificates = []tls.Certificate{certificate}
	}
	return source, nil
}

// describeEtcdSource prints what was read from a source, and what is left out.
func describeEtcdSource(w io.Writer, address string, s remote.Summary) {
	fmt.Fprintf(w, "%s: %s", address, strings.TrimSpace("etcd "+s.Version))
	if s.Revision > 0 {
		fmt.Fprintf(w, " at revision %d", s.Revision)
	}
	fmt.Fprintf(w, "\nit contains %s (%.1f MB) and %s\n", count(s.Keys, "key"), float64(s.Bytes)/1e6, count(int64(s.Leases), "lease"))
	if s.V2Keys > 0 {
		fmt.Fprintf(w, "keys and directories of the v2 API among them: %d; etcd does not list v2 keys whose name begins with _, so any such keys are left out\n", s.V2Keys)
	}
	if s.Version == "" {
		fmt.Fprintln(w, "the address serves only gRPC, so any keys of the v2 API are left out")
	}
	if n := len(s.V2Conflicts); n > 0 {
		fmt.Fprintf(w, "left out: %s with the name of a v3 key, such as %.200q\n", count(int64(n), "v2 key"), s.V2Conflicts[0])
	}
	if s.Expired > 0 {
		fmt.Fprintf(w, "left out: %s whose lease ended while the source was read\n", count(s.Expired, "key"))
	}
	if s.LoggedIn {
		fmt.Fprintln(w, "left out: users and roles; create them with ACL SETUSER")
	}
}
