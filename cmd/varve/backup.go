package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

const backupHelp = `Back up a running server to a directory or an S3 bucket.
Backups are incremental: files that an earlier backup holds are not sent again.

  varve backup                                   the server stores it in its backup.to
  varve backup --list                            the backups in the server's backup.to
  varve backup --to=/mnt/backups                 this command copies it
  varve backup --to=s3://bucket/varve --keep-last=7 --keep-within=30d
  varve backup --to=/mnt/backups --offline       of a directory that no server uses
  varve backup --to=/mnt/backups --list
  varve backup --to=/mnt/backups --verify=latest
  varve backup --to=/mnt/backups --retire=NAME   of a store that you no longer need

It needs the scope admin. With --to it must be able to read the server's data directory.
Credentials for S3 come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, from the
credentials file of the AWS tools, or from the machine's role.

A node of a cluster first catches up with the others. The backup fails if it cannot,
or if the node has damaged data, unless --stale or --damaged accepts that.

A cluster with several shards is backed up as a whole, without --to: a node of each shard
uploads to backup.to, which has to be the same bucket or shared directory on all nodes.

`

// flagsOfTo mean nothing to a server that makes the backup itself.
var flagsOfTo = []string{
	"to", "offline", "verify", "retire", "keep-last", "keep-within", "trust-upload", "parallel", "storage.path",
	"s3.endpoint", "s3.region", "s3.insecure", "s3.path-style",
}

// run makes, lists, retires or verifies backups.
func (f *backupFlags) run(ctx context.Context, _ []string) error {
	if f.Keep.Last < 0 { // it would keep the newest alone
		return fmt.Errorf("%w: --keep-last cannot be negative; leave it out to keep all backups", errUsage)
	}
	for _, name := range flagsOfTo {
		if f.Where == "" && f.set.Changed(name) {
			return fmt.Errorf("%w: with --%s, say where backups are: --to=/mnt/backups or --to=s3://bucket/path", errUsage, name)
		}
	}
	if f.verify == "" && f.values != (offline.ValueServer{}) {
		return fmt.Errorf("%w: the flags --kv.s3.* are for --verify", errUsage)
	}
	if err := checkValuesFlags(f.values); err != nil {
		return err
	}
	if f.offline {
		f.URL = ""
	}
	var err error
	if f.Client, err = f.reach.Client(1); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	look := offline.Backups{Repository: f.Repository, Console: f.Console, Values: f.values}
	switch {
	case f.list && f.Where == "":
		return f.ListOnServer(ctx)
	case f.list:
		return look.List(ctx)
	case f.set.Changed("retire"):
		return look.Retire(ctx, f.retire)
	case f.verify != "":
		return look.Verify(ctx, f.verify)
	}
	return f.Run(ctx)
}

// backupFlags are those of varve backup.
type backupFlags struct {
	offline.Backup
	offline, list  bool
	verify, retire string
	values         offline.ValueServer
	reach          connect.Options
	set            *pflag.FlagSet
}

func (p *program) backupCommand() *cobra.Command {
	b := backupFlags{Backup: offline.Backup{Console: p.console()}}
	b.Options.Version, b.Options.Now, b.Options.Random = build().Version, time.Now, rand.Uint64
	cmd := newCommand("backup", "back up a server to a directory or an S3 bucket", backupHelp, b.run)
	set := cmd.Flags()
	b.set = set
	repositoryFlags(set, &b.Repository, "to")
	valuesFlags(set, &b.values)
	set.StringVar(&b.Path, "storage.path", "./data", "data directory, for --offline or if the server sees it under another path")
	bindAddress(set, &b.URL, "address of the server that uses the data directory")
	set.BoolVar(&b.offline, "offline", false, "no server uses the data directory")
	bindDuration(set, &b.Stale, "stale", 0, "accept data up to this old from a cluster's node that cannot catch up")
	set.BoolVar(&b.Damaged, "damaged", false, "accept a cluster's node with damaged data")
	set.BoolVar(&b.list, "list", false, "list the backups instead of making one")
	set.StringVar(&b.verify, "verify", "", "check the files and the values in S3 of this backup, or of latest, instead of making one")
	set.StringVar(&b.retire, "retire", "", "let a restore without --backup skip this backup and the earlier ones of its store")
	set.BoolVar(&b.JSON, "json", false, "report in JSON")
	set.BoolVar(&b.Options.Trust, "trust-upload", false, "do not read back what was uploaded")
	set.IntVar(&b.Options.Parallel, "parallel", 4, "files copied at a time")
	set.IntVar(&b.Keep.Last, "keep-last", 0, "afterwards remove backups, except this many of the newest")
	bindDuration(set, &b.Keep.Within, "keep-within", 0, "afterwards remove backups, except those made within this time")
	bindReach(set, &b.reach)
	return cmd
}

const restoreHelp = `Restore a backup into a data directory that holds no store yet.
If the restore is interrupted, run the same command to resume it.

  varve restore --from=/mnt/backups
  varve restore --from=s3://bucket/varve --backup=20260301T120000Z-1a2b3c4d --storage.path=/var/lib/varve

Without --backup it takes the newest backup. If that one does not continue the others,
as after a start on an empty disk, it restores nothing and lists the choices.

With several shards it restores shard 1, and varve cluster restore restores the others.
With --shard it restores another one, which varve serve --read-only serves for export.

`

func (p *program) restoreCommand() *cobra.Command {
	r := offline.Restore{Console: p.console(), Random: rand.Uint64}
	var ifEmpty bool
	cmd := newCommand("restore", "restore a backup into a data directory", restoreHelp, func(ctx context.Context, _ []string) error {
		if r.Where == "" {
			return fmt.Errorf("%w: say where backups are: --from=/mnt/backups or --from=s3://bucket/path", errUsage)
		}
		if err := checkValuesFlags(r.Values); err != nil {
			return err
		}
		if _, err := os.Stat(filepath.Join(r.Path, config.StoreFolder)); err == nil && ifEmpty {
			fmt.Fprintf(p.stderr, "%s holds a store: nothing is restored\n", r.Path)
			return nil
		}
		return r.Run(ctx)
	})
	set := cmd.Flags()
	repositoryFlags(set, &r.Repository, "from")
	valuesFlags(set, &r.Values)
	set.StringVar(&r.Name, "backup", "latest", "which backup")
	set.StringVar(&r.Path, "storage.path", "./data", "data directory to restore into")
	set.Uint16Var(&r.Shard, "shard", 1, "which shard of the backup; any but the first is only for varve serve --read-only")
	set.BoolVar(&ifEmpty, "if-empty", false, "succeed without restoring if the directory holds a store, as an init container must")
	set.BoolVar(&r.JSON, "json", false, "report in JSON")
	return cmd
}

func (p *program) console() offline.Console {
	return offline.Console{Out: p.stdout, Progress: p.stderr, Lines: !terminal.SizeOf(os.Stderr, os.Getenv).Terminal}
}

func repositoryFlags(set *pflag.FlagSet, r *offline.Repository, name string) {
	set.StringVar(&r.Where, name, "", "location of the backups: a directory, or s3://bucket/path")
	bucketFlags(set, &r.Bucket)
}

func bucketFlags(set *pflag.FlagSet, o *s3client.Options) {
	set.StringVar(&o.Endpoint, "s3.endpoint", "", "host and port of an S3-compatible server (default: AWS)")
	set.StringVar(&o.Region, "s3.region", "", "region of the bucket")
	set.BoolVar(&o.Insecure, "s3.insecure", false, "plain HTTP")
	set.BoolVar(&o.PathStyle, "s3.path-style", false, "the bucket is in the path, not the host name")
}

func valuesFlags(set *pflag.FlagSet, s *offline.ValueServer) {
	set.StringVar(&s.Endpoint, "kv.s3.endpoint", "", "host and port of the S3 server of large values (default: as the backup says)")
	set.StringVar(&s.Region, "kv.s3.region", "", "region of the buckets at --kv.s3.endpoint")
	set.BoolVar(&s.Insecure, "kv.s3.insecure", false, "plain HTTP to --kv.s3.endpoint")
	set.BoolVar(&s.PathStyle, "kv.s3.path-style", false, "at --kv.s3.endpoint the bucket is in the path")
}

func checkValuesFlags(s offline.ValueServer) error {
	if s.Endpoint == "" && s != (offline.ValueServer{}) {
		return fmt.Errorf("%w: the other flags --kv.s3.* need --kv.s3.endpoint", errUsage)
	}
	return nil
}
