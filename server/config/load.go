package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// Sources are the places in which Load finds settings.
type Sources struct {
	// Args are the command line without the program and the command.
	Args []string
	// Env is the environment, as os.Environ returns it.
	Env []string
	// ReadFile reads the configuration file.
	ReadFile func(path string) ([]byte, error)

	asPrometheus bool // for varve prometheus
}

// Load builds a Config: a flag wins over the environment, the environment over
// the file, the file over the default. Names that no setting has are errors
// wherever they stand. pflag.ErrHelp is returned when help was asked for.
func Load(from Sources) (Config, error) {
	flags, err := readFlags(from.Args)
	if err != nil {
		return Config{}, err
	}
	env, err := readEnv(from.Env)
	if err != nil {
		return Config{}, err
	}
	var c Config
	c.Scrape.asPrometheus = from.asPrometheus
	c.File = env[FileSetting]
	if path, ok := flags[FileSetting]; ok {
		c.File = path
	}
	file := map[string]located{}
	var written map[string]located // file, without what other sections lend
	var tsdb *tsdbSection
	if c.File != "" {
		text, err := from.ReadFile(c.File)
		if err != nil {
			return Config{}, fmt.Errorf("read the configuration file: %w", err)
		}
		if text, err = c.Scrape.readAll(c.File, text); err != nil {
			return Config{}, err
		}
		c.Blank = blank(text)
		if file, err = parseYAML(c.File, text); err != nil {
			return Config{}, err
		}
		written = maps.Clone(file)
		tsdb = readTSDB(text)
		tsdb.lend(c.File, file)
		for _, l := range c.listed() {
			if err = l.read(c.File, text); err != nil {
				return Config{}, err
			}
		}
		if err = errors.Join(c.readDestinations(text), c.adoptOTLP(text, file, flags, env)); err != nil {
			return Config{}, err
		}
	}
	lendImageDefaults(from.Env, file)
	if err := c.fill(flags, env, file); err != nil {
		return Config{}, err
	}
	c.noteOverruled(flags, env, written)
	if c.Web.RoutePrefix == "/" { // as Prometheus writes none
		c.Web.RoutePrefix = ""
	}
	if err := c.Alertmanager.load(from.ReadFile, c.Scrape.readAll); err != nil {
		return Config{}, err
	}
	c.Retention.noteUnstated(func(name string) bool {
		_, inFlags := flags[name]
		_, inEnv := env[name]
		_, inFile := written[name]
		return inFlags || inEnv || inFile || name == policiesKey && c.Retention.Policies != nil
	})
	tsdb.adopt(&c)
	c.Scrape.Jobs.AcceptLate(c.Scrape.LateWindow)
	c.Scrape.Jobs.LimitBodies(c.Ingest.DecodedBytesMax)
	return c, c.Validate()
}

// readFlags returns the text of each flag that is given.
func readFlags(args []string) (map[string]string, error) {
	flags := map[string]string{}
	set := newFlagSet(flags)
	if err := set.Parse(args); err != nil {
		var unknown *pflag.NotExistError
		if errors.As(err, &unknown) {
			err = fmt.Errorf("%w%s%s", err, Suggest(unknown.GetSpecifiedName(), settingNames()), PrometheusAdvice(args))
		}
		return nil, err
	}
	if set.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q: settings are written as --name=value", set.Arg(0))
	}
	return flags, nil
}

// Defaults returns the Config of a node that is told nothing.
func Defaults() Config {
	var c Config
	if err := c.fill(nil, nil, nil); err != nil {
		panic(fmt.Sprintf("a default in the table of settings is wrong: %v", err))
	}
	return c
}

// fill gives every setting the text of the first source that has it.
func (c *Config) fill(flags, env map[string]string, file map[string]located) error {
	var errs []error
	agent := cmp.Or(flags[agentSetting], env[agentSetting], file[agentSetting].text)
	for _, s := range c.settings() {
		text, origin := defaultOf(s, agent), "default of "+s.Name
		if v, ok := file[s.Name]; ok {
			text, origin = v.text, v.where+": "+s.Name
		}
		if v, ok := env[s.Name]; ok {
			text, origin = v, EnvName(s.Name)
		}
		if v, ok := flags[s.Name]; ok {
			text, origin = v, "--"+s.Name
		}
		if err := s.value.Set(text); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", origin, err))
		}
	}
	return errors.Join(errs...)
}

// Flags returns a set with the flag of every setting, for help and completion.
func Flags() *pflag.FlagSet { return newFlagSet(map[string]string{}) }

func newFlagSet(got map[string]string) *pflag.FlagSet {
	set := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	set.SortFlags = false
	set.Usage = func() {}
	set.Var(&flagText{name: FileSetting, kind: "path", got: got}, FileSetting, FileHelp)
	for _, s := range Settings() {
		v := &flagText{name: s.Name, kind: s.Type(), fallback: s.Default, got: got}
		set.Var(v, s.Name, s.Help)
		if s.Type() == "bool" {
			set.Lookup(s.Name).NoOptDefVal = "true"
		}
	}
	return set
}

// flagText keeps a flag's text until the sources are merged.
type flagText struct {
	name, kind, fallback string
	got                  map[string]string
}

func (f *flagText) Set(text string) error { f.got[f.name] = text; return nil }
func (f *flagText) String() string        { return f.fallback }
func (f *flagText) Type() string          { return f.kind }

// serviceLink matches the variables that Kubernetes sets in every container
// for a service whose name begins with "varve": they are no settings.
var serviceLink = regexp.MustCompile(`^VARVE_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$`)

// imageChoices are no settings. They pick the image in a file .env, which Compose often passes to the container too.
var imageChoices = []string{"VARVE_VERSION", "VARVE_TAG", "VARVE_IMAGE"}

// ClientNames returns what the commands that ask a server take from the environment, named
// as flags are. A server passes over these variables, so no setting may have such a name.
func ClientNames() []string {
	return []string{
		"url", "tenant", "auth.token", "auth.token-file", "auth.user", "auth.password", "auth.password-file",
		"tls.ca-file", "tls.cert-file", "tls.key-file",
	}
}

func readEnv(env []string) (map[string]string, error) {
	known := map[string]string{EnvName(FileSetting): FileSetting}
	for _, s := range Settings() {
		known[EnvName(s.Name)] = s.Name
	}
	var clients []string
	for _, name := range ClientNames() {
		clients = append(clients, EnvName(name))
	}
	ignored := slices.Concat(clients, imageChoices)
	got := map[string]string{}
	var errs []error
	for _, e := range env {
		name, text, _ := strings.Cut(e, "=")
		if !strings.HasPrefix(name, envPrefix) || serviceLink.MatchString(name) || slices.Contains(ignored, name) {
			continue
		}
		setting, ok := known[name]
		if !ok {
			meant := Suggest(name, append(slices.Sorted(maps.Keys(known)), clients...))
			errs = append(errs, fmt.Errorf("environment variable %s is not a setting%s", name, meant))
			continue
		}
		got[setting] = text
	}
	return got, errors.Join(errs...)
}

func settingNames() []string {
	names := []string{FileSetting}
	for _, s := range Settings() {
		names = append(names, s.Name)
	}
	return names
}
