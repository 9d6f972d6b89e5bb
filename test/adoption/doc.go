// Package adoption tests what a company does to adopt Parley: it runs the built binary with
// `parley serve`, together with real outside programs. The tests need the build tag e2e.
package adoption
