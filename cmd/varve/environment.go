package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/server/config"
)

// readEnvironment gives a command that asks a server what its flags leave open, from VARVE_URL
// and the other variables of config.ClientNames. An empty variable counts as unset. No error
// repeats a value.
func (p *program) readEnvironment(cmd *cobra.Command, _ []string) error {
	set := cmd.Flags()
	if set.Lookup("url") == nil {
		return nil
	}
	server, ok := set.Lookup("url").Value.(*address)
	if !ok {
		return nil
	}
	o := server.reach
	// Credentials on the command line replace those of another kind too.
	byToken, byUser := set.Changed("auth.token-file"), set.Changed("auth.user") || set.Changed("auth.password-file")
	whole := byToken || o.Login != nil
	overruled := map[string]bool{
		"url": set.Changed("server"), "auth.token": whole || byUser, "auth.token-file": whole || byUser,
		"auth.user": whole, "auth.password-file": whole, "auth.password": whole || set.Changed("auth.password-file"),
	}
	for _, name := range config.ClientNames() {
		value := p.variable(config.EnvName(name))
		var err error
		switch {
		case value == "" || overruled[name] || set.Changed(name):
		case name == "auth.token":
			o.Token = value
		case name == "auth.password":
			o.Password = value
		case name == "url":
			err = server.Set(strings.TrimRight(strings.TrimSpace(value), "/") + server.path)
			if byToken || byUser {
				o.Login = nil
			}
		default:
			err = set.Lookup(name).Value.Set(value)
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", errUsage, config.EnvName(name), err)
		}
	}
	if err := o.Check(); err != nil && len(p.credentialVariables()) > 0 {
		return fmt.Errorf("%w: %w; the environment has %s", errUsage, err, strings.Join(p.credentialVariables(), " and "))
	}
	return nil
}

// credentialVariables returns the names of those that are set.
func (p *program) credentialVariables() (names []string) {
	for _, name := range config.ClientNames() {
		if strings.HasPrefix(name, "auth.") && p.variable(config.EnvName(name)) != "" {
			names = append(names, config.EnvName(name))
		}
	}
	return names
}

func (p *program) variable(name string) string {
	for _, entry := range slices.Backward(p.env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}
