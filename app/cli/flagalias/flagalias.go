// Package flagalias keeps the old names of renamed flags working.
package flagalias

import "github.com/spf13/pflag"

// Add registers oldName as a hidden alias of the flag name, which must already be defined in flags.
// Setting the alias sets that flag and marks it as changed.
func Add(flags *pflag.FlagSet, name, oldName string) {
	target := flags.Lookup(name)
	alias := flags.VarPF(value{target.Value, target}, oldName, "", "alias for --"+name)
	alias.Hidden, alias.NoOptDefVal = true, target.NoOptDefVal
}

// value forwards to the value of the target flag.
type value struct {
	pflag.Value

	target *pflag.Flag
}

// Set implements pflag.Value.
func (v value) Set(s string) error {
	if err := v.Value.Set(s); err != nil {
		return err
	}
	v.target.Changed = true
	return nil
}
