package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/transfer"
	"github.com/varve-db/varve/transfer/redis"
)

const importRedisHelp = `Copy keys and functions from Redis or Valkey into a server's Redis port.

  varve import redis dump.rdb --to=n1:6379
  varve import redis redis://old:6379 --to=n1:6379 --follow
  varve import redis rediss://me@old:6380 --source.password-file=secret --to=n1:6379

The source is an RDB file, also in gzip or zstd, - for stdin, or a server at redis://,
rediss:// or unix://. Databases keep their numbers. Exits with 1 if anything of the source
is not in the server afterwards, and says what and why.

With --follow it goes on to apply the source's writes. To switch, stop the source's
writers and press Ctrl-C. It applies the rest, and says whether it is safe to switch.

`

const exportRedisHelp = `Copy the keys and functions of a server's Redis port into an RDB file.

  varve export redis n1:6379 -o dump.rdb
  varve export redis rediss://me@n1:6379 --auth.password-file=secret --valkey -o dump.rdb

Redis 7.0 and later, and Valkey, load the file. If fields of hashes expire, it needs
Redis 7.4, or --valkey and Valkey 9. A name that ends in .gz or .zst is compressed.
The user needs the scopes read and admin.

`

// redisLogin is the flags that say how a Redis port is reached.
type redisLogin struct{ connect.Options }

func (l *redisLogin) bind(set *pflag.FlagSet, auth, tls, whom string) {
	set.StringVar(&l.User, auth+".user", "", "user name for "+whom)
	set.StringVar(&l.PasswordFile, auth+".password-file", "", "file with the password or token for "+whom)
	set.StringVar(&l.CAFile, tls+".ca-file", "", "CA certificates to verify "+whom+" (default: the system's)")
	set.StringVar(&l.CertFile, tls+".cert-file", "", "certificate that this client presents to "+whom)
	set.StringVar(&l.KeyFile, tls+".key-file", "", "private key of that certificate")
}

func (l *redisLogin) server(address string) (redis.Server, error) {
	s, err := redis.ParseServer(address)
	if err != nil {
		return s, fmt.Errorf("%w: %q is no address of a Redis port: %w", errUsage, withoutLogin(address), err)
	}
	s.User = cmp.Or(l.User, s.User)
	s.Password = cmp.Or(s.Password, l.Password)
	if l.PasswordFile != "" {
		secret, err := os.ReadFile(l.PasswordFile)
		if err == nil {
			secret, err = intake.Whole(secret)
		}
		if err != nil {
			return s, err
		}
		s.Password = strings.TrimRight(string(secret), "\n")
	}
	secure, err := l.TLS()
	s.TLS = cmp.Or(secure, s.TLS)
	return s, err
}

// varveRedis is server for Varve's own port. The environment gives what flags and address leave open.
func (p *program) varveRedis(l redisLogin, address string) (redis.Server, error) {
	variable := func(name string) string { return p.variable(config.EnvName(name)) }
	if l.PasswordFile == "" && !strings.Contains(address, "@") {
		l.User = cmp.Or(l.User, variable("auth.user"))
		l.Password = cmp.Or(variable("auth.password"), variable("auth.token"))
		l.PasswordFile = cmp.Or(variable("auth.password-file"), variable("auth.token-file"))
	}
	if strings.HasPrefix(address, "rediss://") {
		l.CAFile = cmp.Or(l.CAFile, variable("tls.ca-file"))
		l.CertFile = cmp.Or(l.CertFile, variable("tls.cert-file"))
		l.KeyFile = cmp.Or(l.KeyFile, variable("tls.key-file"))
	}
	return l.server(address)
}

// redisView rewrites one line of progress on a terminal, which an empty line erases. A log gets one every ten seconds.
func (p *program) redisView() redis.View {
	const logInterval = 10 * time.Second
	var screen terminal.Size
	if file, ok := terminal.Unescaped(p.stderr).(*os.File); ok {
		screen = terminal.SizeOf(file, os.Getenv)
	}
	logged := time.Now()
	progress := func(line string) {
		if screen.Terminal {
			fmt.Fprintf(p.stderr, "\r\x1b[K%.*s", cmp.Or(screen.Columns, 80)-1, terminal.Lines(line))
		} else if line != "" && time.Since(logged) >= logInterval {
			logged = time.Now()
			p.say("%s", line)
		}
	}
	return redis.View{Now: time.Now, Progress: progress, Say: func(text string) {
		progress("")
		p.say("%s", text)
	}}
}

// redisImporter is one invocation of varve import redis.
type redisImporter struct {
	program        *program
	to             string
	source, target redisLogin
	follow, json   bool
	options        redis.Options
}

func (p *program) importRedisCommand() *cobra.Command {
	i := &redisImporter{program: p}
	cmd := newCommand("redis SOURCE", "copy keys from Redis or Valkey", importRedisHelp, i.run)
	set := cmd.Flags()
	set.StringVar(&i.to, "to", "", "the server's Redis port, as host:port, redis://, rediss:// or unix://")
	set.BoolVar(&i.follow, "follow", false, "apply the source's writes until Ctrl-C")
	set.BoolVar(&i.options.Replace, "replace", false, "overwrite keys and libraries that the server has")
	set.BoolVar(&i.json, "json", false, "report in JSON")
	i.target.bind(set, "auth", "tls", "the server")
	i.source.bind(set, "source", "source", "the source")
	return cmd
}

func (i *redisImporter) run(ctx context.Context, args []string) (err error) {
	p := i.program
	if len(args) != 1 || i.to == "" {
		return fmt.Errorf("%w: name a source and the server's Redis port, as in varve import redis dump.rdb --to=127.0.0.1:6379", errUsage)
	}
	if i.options.To, err = p.varveRedis(i.target, i.to); err != nil {
		return err
	}
	i.options.View = p.redisView()
	report, err := i.copyFrom(ctx, args[0])
	i.options.View.Progress("")
	switch {
	case report == nil:
		return err
	case i.json:
		err = errors.Join(err, writeJSON(p.stdout, report))
	case err == nil || report.Bytes > 0:
		err = errors.Join(err, writeAsText(p.stdout, func(w io.Writer) error { return report.WriteText(w, "imported") }))
	}
	if n := report.LostTotal(); err == nil && n > 0 {
		return fmt.Errorf("%w: the report lists %d as lost", errLost, n)
	}
	if err == nil && i.follow && report.Existing > 0 {
		p.say("the server has every write of the source: switch if the keys that it had before may stay")
	} else if err == nil && i.follow {
		p.say("the server has every write of the source: it is safe to switch")
	}
	return err
}

func (i *redisImporter) copyFrom(ctx context.Context, source string) (*redis.Report, error) {
	info, missing := os.Stat(source)
	if missing == nil && info.Mode()&os.ModeSocket != 0 {
		source = "unix://" + source
	}
	_, port, err := net.SplitHostPort(source)
	if strings.Contains(source, "://") || missing != nil && err == nil && strings.Trim(port, "0123456789") == "" {
		from, err := i.source.server(source)
		if err != nil {
			return nil, err
		} else if i.follow {
			return redis.Follow(ctx, from, i.options)
		}
		return redis.ImportServer(ctx, from, i.options)
	}
	switch {
	case i.follow:
		return nil, fmt.Errorf("%w: --follow needs a running server as the source, such as redis://host:6379", errUsage)
	case source == "-":
		return redis.ImportFile(ctx, i.program.stdin, i.options)
	case missing == nil && info.IsDir():
		return nil, fmt.Errorf("%s is a folder: name an RDB file or, for append-only files, a Redis that has loaded them", source)
	}
	file, err := os.Open(source)
	if err != nil {
		return nil, err
	}
	report, err := redis.ImportFile(ctx, file, i.options)
	return report, errors.Join(err, file.Close())
}

// redisExporter is one invocation of varve export redis.
type redisExporter struct {
	program *program
	login   redisLogin
	path    string
	valkey  bool
}

func (p *program) exportRedisCommand() *cobra.Command {
	e := &redisExporter{program: p}
	cmd := newCommand("redis ADDRESS", "copy keys into an RDB file", exportRedisHelp, e.run)
	set := cmd.Flags()
	set.StringVarP(&e.path, "output", "o", "", "file; - is stdout")
	set.BoolVar(&e.valkey, "valkey", false, "write the format of Valkey 9")
	e.login.bind(set, "auth", "tls", "the server")
	return cmd
}

func (e *redisExporter) run(ctx context.Context, args []string) error {
	p := e.program
	if len(args) != 1 || e.path == "" {
		return fmt.Errorf("%w: name the server's Redis port and a file, as in varve export redis 127.0.0.1:6379 -o dump.rdb", errUsage)
	}
	from, err := p.varveRedis(e.login, args[0])
	if err != nil {
		return err
	}
	view := p.redisView()
	var report *redis.Report
	err = transfer.WriteFile(e.path, p.stdout, func(w io.Writer) (err error) {
		report, err = redis.Export(ctx, from, w, e.valkey, view)
		return err
	})
	view.Progress("")
	if err != nil {
		return err
	}
	return writeAsText(p.stderr, func(w io.Writer) error { return report.WriteText(w, "exported") })
}
