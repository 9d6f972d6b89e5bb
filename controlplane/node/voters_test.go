package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// candidatesOf parses words such as eu1:lv, or eu1/a:lv with a zone. The flags are leader, voter, witness and down.
func candidatesOf(text string) (out []VoterCandidate) {
	for word := range strings.FieldsSeq(text) {
		place, flags, _ := strings.Cut(word, ":")
		id, zone, _ := strings.Cut(place, "/")
		has := func(flag string) bool { return strings.Contains(flags, flag) }
		out = append(out, VoterCandidate{
			id: id, region: id[:2], zone: zone, leader: has("l"), voter: has("v"), witness: has("w"), available: !has("d"),
		})
	}
	return out
}

func TestChooseVoters(t *testing.T) {
	for machines, want := range map[string]string{
		"eu1:lv eu2":                       "eu1",
		"eu1:v eu2:lv":                     "eu2",
		"eu1:v xx1:lvw":                    "eu1",
		"eu1:lv eu2 us1":                   "eu1 eu2 us1",
		"eu1:lv eu2:d eu3":                 "eu1",
		"eu1:lv eu2:v eu3:vd":              "eu1 eu2 eu3",
		"eu1:lv eu2:v eu3:vd eu4":          "eu1 eu2 eu4",
		"eu1:v eu2:lv us1:v ap1":           "ap1 eu2 us1",
		"eu1:lv eu2:v eu3:v eu4:w":         "eu1 eu2 eu4",
		"eu1:lv eu2 eu3 us1:v ap1:v":       "ap1 eu1 us1",
		"eu1:lv eu2 us1:v us2 ap1:v":       "ap1 eu1 eu2 us1 us2",
		"eu1:lv eu2:v eu3:v eu4 eu5 eu6:d": "eu1 eu2 eu3 eu4 eu5",

		"eu1/a:lv eu2/a:v eu3/b:v eu4/c":                 "eu1 eu3 eu4",
		"eu1/a:lv eu2/a:v eu3/a:v eu4/b eu5/c":           "eu1 eu4 eu5",
		"eu1/a:lv eu2/a:v eu3/a:v eu4/b:v eu5/b:v eu6/c": "eu1 eu2 eu4 eu5 eu6",
		"eu1/a:lv eu2/a:v eu3/b:v eu4/c:d":               "eu1 eu2 eu3",
		"eu1/1:lv eu2/1:v us1/1:v us2/2":                 "eu1 us1 us2",
	} {
		if got := strings.Join(ChooseVoters(candidatesOf(machines)), " "); got != want {
			t.Errorf("%s: got %s, want %s", machines, got, want)
		}
	}
}

func TestChooseVoters_IsOddAndStable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := candidatesOf("eu0:lv")
		for i := range rapid.IntRange(0, 8).Draw(t, "others") {
			region := rapid.SampledFrom([]string{"eu", "us", "ap"}).Draw(t, "region")
			zone := rapid.SampledFrom([]string{":", "/a:", "/b:", "/c:"}).Draw(t, "zone")
			all = append(all, candidatesOf(fmt.Sprint(region, i+1, zone, rapid.SampledFrom([]string{"", "v", "d", "vd", "w", "vw"}).Draw(t, "flags")))...)
		}
		chosen := ChooseVoters(all)
		for i, c := range all {
			if all[i].voter = slices.Contains(chosen, c.id); all[i].voter && !c.voter && !c.available {
				t.Fatalf("%s is promoted although it is down", c.id)
			}
		}
		if again := ChooseVoters(all); len(chosen)%2 == 0 || !slices.Equal(again, chosen) {
			t.Fatalf("got %v, and then %v", chosen, again)
		}
	})
}

func TestChooseVoters_SurviveAnyZoneOfThree(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zones := append([]string{"a", "b", "c"}, rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 0, 9).Draw(t, "zones")...)
		var all []VoterCandidate
		for i, zone := range rapid.Permutation(zones).Draw(t, "order") {
			flags := rapid.SampledFrom([]string{"", "v", "w", "vw"}).Draw(t, "flags")
			all = append(all, candidatesOf(fmt.Sprint("eu", i, "/", zone, ":", flags))...)
		}
		all[0].leader, all[0].voter = true, true
		chosen, inZone := ChooseVoters(all), map[string]int{}
		for _, c := range all {
			if slices.Contains(chosen, c.id) {
				inZone[c.zone]++
			}
			if 2*inZone[c.zone] >= len(chosen) {
				t.Fatalf("zone %s has the majority of %v", c.zone, chosen)
			}
		}
	})
}
