package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"parley/cell/directory/identity"
	"parley/internal/collect"
	"parley/internal/mailaddr"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// Person is an input to PutPeople. The embedded User is stored if no existing user matches.
type Person struct {
	User
	Exported

	// Origin is the user's external ID, such as slack:TEAM/USER. If it is set, the name is not used
	// for matching.
	Origin string
	Email  string          // optional; used to match an existing user
	Is     topology.UserID // optional; the existing user that an admin maps Origin to

	EmailConfirmed bool // an operator vouches for Email
}

// Outcome describes whether a user was found, linked to an origin, or created.
type Outcome string

// The outcomes, with the values that the API uses.
const (
	Found  Outcome = chat.UserFound
	Joined Outcome = chat.UserJoined
	Added  Outcome = chat.UserAdded
)

// Placed is a result of PutPeople: the user and how it was resolved.
type Placed struct {
	User

	Outcome Outcome
	// SameEmail is another user who already had the address that this one has just been given. Its ID
	// is empty if there is none.
	SameEmail User
	// Doubt says why the user has not been matched with Candidate. After DoubtReused, PutPeople has stored nothing for the user.
	Doubt     identity.Doubt
	Candidate User
	Activated bool // the account was inactive, because an earlier import was of another team
}

// PutUsers is like PutPeople, for users without an external origin.
func (d *Directory) PutUsers(ctx context.Context, p topology.Place, us []User) ([]User, error) {
	people := make([]Person, len(us))
	for i, u := range us {
		people[i].User = u
	}
	placed, err := d.PutPeople(ctx, p, people, false)
	if err != nil {
		return nil, err
	}
	out := make([]User, len(placed))
	for i := range placed {
		out[i] = placed[i].User
	}
	return out, nil
}

// PutPeople finds or creates users and returns them in input order. A dry run changes nothing and
// returns the same result, except that the users it would create have no ID.
func (d *Directory) PutPeople(ctx context.Context, p topology.Place, users []Person, dryRun bool) ([]Placed, error) {
	for i := range users {
		if err := users[i].check(func(name string) string { return fmt.Sprintf("users[%d].%s", i, name) }); err != nil {
			return nil, err
		}
	}
	var out []Placed
	err := d.writeTx(ctx, p, func(tx *txn) error {
		if err := d.foldWorkspaceNames(ctx, tx, p); err != nil {
			return err
		}
		c, err := newUserMatcher(ctx, tx, p, users)
		if err != nil {
			return err
		}
		if out, err = c.matchAll(ctx, users); err != nil || dryRun {
			c.clearNewIDs(out)
			return err
		}
		return c.store(ctx)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func (u *Person) check(field func(name string) string) error {
	err := errors.Join(ValidateKey("id", string(u.ID)), ValidateKey("name", u.Name), ValidateText("display_name", u.DisplayName),
		ValidateText("title", u.Profile.Title), ValidateText("time_zone", u.Profile.TimeZone), ValidateText("pronouns", u.Profile.Pronouns), ValidateText("phone", u.Profile.Phone),
		ValidateKey(field("origin"), u.Origin), ValidateKey(field("email"), u.Email), ValidateKey(field("directory_id"), u.directoryID()), u.checkRole(field))
	switch {
	case err != nil:
		return err
	case u.Is != "" && u.Origin == "":
		return problem.Field(field("user_id"), "can only be set together with origin")
	case u.Origin != "" && (teamOf(u.Origin) == "" || !isImportOrigin(u.Origin)), u.Origin == "" && u.Exported != Exported{}:
		return problem.Field(field("origin"), "must have the form slack:TEAM/USER")
	}
	return nil
}

// teamOf returns an origin without its last segment, or "" if it is malformed. Two origins in the
// same team always identify different users.
func teamOf(origin string) string {
	i := strings.LastIndexByte(origin, '/')
	if i == len(origin)-1 {
		return ""
	}
	return origin[:max(i, 0)]
}

// normalizeEmail returns the form in which email addresses are compared.
func normalizeEmail(email string) string { return mailaddr.Normalize(email) }

// userMatcher matches a batch of input users against a workspace. It loads the relevant rows in a
// few queries and updates them in memory as it goes.
type userMatcher struct {
	handles map[string]bool // of user groups

	tx *txn
	p  topology.Place

	users     map[topology.UserID]User
	names     map[string]topology.UserID   // user by exact name
	taken     map[string]bool              // whether each queried folded name is in use
	origins   map[string]topology.UserID   // user by origin
	addresses map[string][]topology.UserID // users by normalized email address
	typed     map[userLink]bool            // addresses that users entered themselves, which identify no one
	counts    map[string]int               // last numeric suffix assigned to each folded name

	otherTeams    []string
	originsByUser map[topology.UserID][]string // of the candidates, with their directory IDs
	provisioned   map[string]topology.UserID   // user by directory ID or LDAP login, as an origin
	managed       map[topology.UserID]bool     // the candidates whom a directory has linked
	hasAddress    map[topology.UserID]bool

	activated  []User
	isNew      map[topology.UserID]bool
	added      []User
	newOrigins []userLink
	newAddress []userLink
	vouched    []userLink // the new addresses that are confirmed
}

// userLink links an origin or an email address to a user.
type userLink struct {
	value string
	user  topology.UserID
}

func scanUserLink(s scanner) (b userLink, err error) {
	err = s.Scan(&b.value, &b.user)
	return b, err
}

func newUserMatcher(ctx context.Context, tx *txn, p topology.Place, users []Person) (*userMatcher, error) {
	c := &userMatcher{
		tx: tx, p: p, users: map[topology.UserID]User{}, names: map[string]topology.UserID{}, taken: map[string]bool{}, origins: map[string]topology.UserID{},
		addresses: map[string][]topology.UserID{}, counts: map[string]int{}, isNew: map[topology.UserID]bool{}, originsByUser: map[topology.UserID][]string{},
		provisioned: map[string]topology.UserID{}, managed: map[topology.UserID]bool{}, hasAddress: map[topology.UserID]bool{},
	}
	var names, folded []string
	for i := range users {
		if u := &users[i]; u.Origin == "" {
			names = append(names, u.Name)
		} else {
			folded = append(folded, markup.Fold(u.Name), markup.Fold(NumberedName(u.Name, 2)))
		}
	}
	if err := c.loadOtherTeams(ctx, users); err != nil {
		return nil, err
	}
	ids, err := c.loadCandidates(ctx, users)
	if err != nil {
		return nil, err
	}
	us, err := selectIn(ctx, c, scanUser, userColumns, `users`, `id`, ids)
	if err != nil {
		return nil, err
	}
	spelled, err := selectIn(ctx, c, scanUser, userColumns, `users`, `name`, names)
	if err != nil {
		return nil, err
	}
	for _, u := range append(us, spelled...) {
		c.users[u.ID], c.names[u.Name] = u, u.ID
	}
	return c, cmp.Or(c.loadOriginsOf(ctx, ids), c.loadAddressesOf(ctx, ids), c.loadHandles(ctx), c.loadTaken(ctx, folded))
}

// loadCandidates records who has the origins, directory IDs and addresses of the users, and returns their IDs.
func (c *userMatcher) loadCandidates(ctx context.Context, users []Person) ([]string, error) {
	ids, err := c.loadProvisioned(ctx, users)
	if err != nil {
		return nil, err
	}
	var origins, addresses []string
	for i := range users {
		u := &users[i]
		if u.Origin == "" {
			continue
		}
		for _, origin := range append(c.originsOf(u), u.directoryID()) {
			if origin != "" {
				origins = append(origins, origin, erasedOrigin(c.p, origin))
			}
		}
		if u.ByName {
			origins = append(origins, u.seenAs(u.hasLeft()))
		}
		if u.Is != "" {
			ids = append(ids, string(u.Is))
		}
		if a := normalizeEmail(u.Email); a != "" {
			addresses = append(addresses, a)
		}
	}
	known, err := selectIn(ctx, c, scanUserLink, `origin, person`, `origins`, `origin`, origins)
	if err != nil {
		return nil, err
	}
	for _, b := range known {
		c.origins[b.value], ids = b.user, append(ids, string(b.user))
	}
	known, err = selectIn(ctx, c, scanUserLink, `address, person`, `addresses`, `address`, addresses)
	for _, b := range known {
		c.addresses[b.value], ids = append(c.addresses[b.value], b.user), append(ids, string(b.user))
	}
	return ids, err
}

// loadHandles records the handles of user groups, which new users cannot have as names.
func (c *userMatcher) loadHandles(ctx context.Context) error {
	groups, err := queryRows(ctx, c.tx, scanGroup, selectGroups, c.p.Workspace, c.p.Generation)
	c.handles = make(map[string]bool, len(groups))
	for _, g := range groups {
		c.handles[g.Handle], c.taken[g.Handle] = true, true
	}
	return err
}

// selectIn returns the rows of a table whose column has one of the given values.
func selectIn[T any](ctx context.Context, c *userMatcher, scan func(scanner) (T, error), columns, table, column string, values []string) ([]T, error) {
	return SelectIn(ctx, &Reader{c.tx, c.p}, scan, columns, table, column, values)
}

// loadAddressesOf records which of the given users have an address, and their unverified ones.
func (c *userMatcher) loadAddressesOf(ctx context.Context, users []string) error {
	rows, err := selectIn(ctx, c, scanUserLink, `unverified_email, person`, `accounts`, `person`, users)
	if c.typed = collect.Set(rows); err != nil {
		return err
	}
	rows, err = selectIn(ctx, c, scanUserLink, `address, person`, `addresses`, `person`, users)
	for _, b := range rows {
		c.hasAddress[b.user] = true
	}
	return err
}

// loadTaken records which of the folded names are in use.
func (c *userMatcher) loadTaken(ctx context.Context, folded []string) error {
	for _, f := range folded {
		if !c.taken[f] {
			c.taken[f] = false // mark the name as queried
		}
	}
	scan := func(s scanner) (f string, err error) { err = s.Scan(&f); return f, err }
	taken, err := selectIn(ctx, c, scan, `folded`, `users`, `folded`, folded)
	for _, f := range taken {
		c.taken[f] = true
	}
	return err
}

func (c *userMatcher) matchAll(ctx context.Context, users []Person) (out []Placed, err error) {
	out = make([]Placed, len(users))
	for i := range users {
		address := normalizeEmail(users[i].Email)
		before := c.addresses[address]
		if out[i], err = c.match(ctx, i, &users[i]); err != nil {
			return nil, err
		}
		for _, other := range before {
			if len(c.addresses[address]) > len(before) && (out[i].SameEmail.ID == "" || out[i].SameEmail.Inactive) {
				out[i].SameEmail = c.users[other]
			}
		}
	}
	return out, nil
}

// clearNewIDs clears the IDs of new users, for results that will not be stored.
func (c *userMatcher) clearNewIDs(us []Placed) {
	for i := range us {
		if c.isNew[us[i].ID] {
			us[i].ID = ""
		}
		if c.isNew[us[i].Candidate.ID] {
			us[i].Candidate.ID = ""
		}
	}
}

// match resolves input user i by the rules in clause 3 of the Directory contract.
func (c *userMatcher) match(ctx context.Context, i int, u *Person) (Placed, error) {
	if u.Origin == "" {
		if id, ok := c.names[u.Name]; ok {
			return Placed{User: c.users[id], Outcome: Found}, nil
		}
		if c.handles[markup.Fold(u.Name)] {
			return Placed{}, errNameOfGroup(u.Name)
		}
		return c.add(u), nil
	}
	earlier, known := c.users[c.earlierAccount(u)]
	known = known && !c.hasOtherAccount(u, earlier)
	var d identity.Decision
	switch doubted := known && c.mayBeAnother(u, earlier); {
	case known && (earlier.Erased() || u.Is == earlier.ID && c.origins[u.Origin] == u.Is || u.Is == "" && !doubted):
		return c.found(u, earlier), nil
	case u.Is != "":
		if mapped, ok := c.users[u.Is]; !ok || mapped.Erased() {
			return Placed{}, problem.Field(fmt.Sprintf("users[%d].user_id", i), "is not a user of this workspace")
		}
		return c.join(u, u.Is), nil
	case doubted && !u.Separate:
		return Placed{User: earlier, Outcome: Found, Doubt: DoubtReused, Candidate: earlier}, nil
	case !u.Separate:
		d = c.decide(u)
	}
	if d.Matched() { // only an admin's mapping adds an address to an existing user
		c.linkOrigins(u, d.Account)
		return Placed{User: c.users[d.Account], Outcome: Joined}, nil
	}
	name, err := c.freeName(ctx, u.Name)
	own := *u
	own.Name = name
	out := c.add(&own)
	out.Doubt, out.Candidate = d.Doubt, c.users[d.Account]
	return out, err
}

func (c *userMatcher) add(u *Person) Placed {
	user := u.WithRole(u.Role()) // an owner is also an admin
	c.users[u.ID], c.names[u.Name], c.taken[markup.Fold(u.Name)] = user, u.ID, true
	c.isNew[u.ID] = true
	c.added = append(c.added, user)
	c.linkIdentities(u, u.ID)
	return Placed{User: user, Outcome: Added}
}

func (c *userMatcher) join(u *Person, id topology.UserID) Placed {
	c.linkIdentities(u, id)
	return Placed{User: c.users[id], Outcome: Joined}
}

// linkIdentities associates u's origin and email address with the user id.
func (c *userMatcher) linkIdentities(u *Person, id topology.UserID) {
	c.linkOrigins(u, id)
	if a := normalizeEmail(u.Email); a != "" && !slices.Contains(c.addresses[a], id) && (!u.Separate || !c.isInUse(a)) {
		c.addresses[a], c.hasAddress[id] = append(c.addresses[a], id), true
		c.newAddress = append(c.newAddress, userLink{a, id})
		if u.EmailConfirmed {
			c.vouched = append(c.vouched, userLink{a, id})
		}
	}
}

// isInUse reports whether an active user has an address.
func (c *userMatcher) isInUse(address string) bool {
	return slices.ContainsFunc(c.addresses[address], func(id topology.UserID) bool { return !c.users[id].Inactive })
}

// freeName returns a name whose folded form is unused: the requested name, or that name with the
// lowest free numeric suffix.
func (c *userMatcher) freeName(ctx context.Context, name string) (string, error) {
	folded := markup.Fold(name)
	if !c.taken[folded] {
		return name, nil
	}
	batchSize := 4 // candidates per query; doubles each time, because some names are very common
	for n := max(c.counts[folded]+1, 2); ; n++ {
		try := NumberedName(name, n)
		taken, known := c.taken[markup.Fold(try)]
		if !known {
			batchSize = min(2*batchSize, maxQueryValues)
			next := make([]string, batchSize)
			for i := range next {
				next[i] = markup.Fold(NumberedName(name, n+i))
			}
			if err := c.loadTaken(ctx, next); err != nil {
				return "", err
			}
			taken = c.taken[markup.Fold(try)]
		}
		if !taken {
			c.counts[folded] = n
			return try, nil
		}
	}
}

// NumberedName appends a numeric suffix to name, truncating it to fit the length limit.
func NumberedName(name string, n int) string {
	end := "-" + strconv.Itoa(n)
	if runes := []rune(name); len(runes)+len(end) > chat.NameRunesMax {
		name = strings.TrimSpace(string(runes[:chat.NameRunesMax-len(end)]))
	}
	return name + end
}

// store inserts the new users, origins and email addresses, audits the new users and adds them to
// the default channels.
func (c *userMatcher) store(ctx context.Context) error {
	users := make([][]any, len(c.added))
	names := make([]userNames, len(c.added))
	audit := make([]AuditEntry, 0, len(c.added))
	for i, u := range c.added {
		users[i] = []any{u.ID, u.Name, u.DisplayName, BoolToInt(u.Admin), BoolToInt(u.Owner), BoolToInt(u.Guest), BoolToInt(u.Bot), BoolToInt(u.Inactive), markup.Fold(u.Name), c.p.Generation, u.Profile.Title, u.Profile.TimeZone, u.Profile.Pronouns, u.Profile.Phone}
		names[i] = userNames{u.Name, u.DisplayName}
		role := u.Role()
		if u.Bot {
			role = "bot"
		}
		audit = append(audit, AuditEntry{Action: "user.create", Target: string(u.ID), Detail: "as " + string(role)})
	}
	if err := insertPrefixes(ctx, c.tx, c.p, names); err != nil {
		return err
	}
	if err := c.insert(ctx, `users (workspace, generation, id, name, display_name, admin, owner, guest, bot, inactive, folded, indexed_generation, title, time_zone, pronouns, phone)`, users, ``); err != nil {
		return err
	}
	if err := storeSortKeys(ctx, c.tx, c.p); err != nil {
		return err
	}
	moves := ` ON CONFLICT (workspace, generation, origin) DO UPDATE SET person = excluded.person`
	if err := c.insert(ctx, `origins (workspace, generation, origin, person)`, linkRows(c.newOrigins), moves); err != nil {
		return err
	}
	addresses := linkRows(c.newAddress)
	for i, a := range c.newAddress {
		addresses[i] = append(addresses[i], BoolToInt(slices.Contains(c.vouched, a)))
	}
	if err := c.insert(ctx, `addresses (workspace, generation, address, person, confirmed)`, addresses, ``); err != nil {
		return err
	}
	for _, a := range c.newAddress {
		if !c.isNew[a.user] {
			audit = append(audit, AuditEntry{Action: "user.add_email", Target: string(a.user), Detail: a.value})
		}
	}
	if err := insertAudit(ctx, c.tx, c.p, audit...); err != nil {
		return err
	}
	if err := cmp.Or(c.recordNewUsers(ctx), c.storeActivations(ctx)); err != nil {
		return err
	}
	return joinDefaultChannels(ctx, c.tx, c.p, c.added, c.tx.now())
}

func linkRows(bs []userLink) [][]any {
	rows := make([][]any, len(bs))
	for i, b := range bs {
		rows[i] = []any{b.value, b.user}
	}
	return rows
}

// maxInsertRows limits the rows per INSERT, because SQLite finds each parameter by linear search.
const maxInsertRows = 100

func (c *userMatcher) insert(ctx context.Context, into string, rows [][]any, conflict string) error {
	for part := range slices.Chunk(rows, maxInsertRows) {
		args := []any{c.p.Workspace, c.p.Generation}
		values := make([]string, len(part))
		for i, row := range part {
			values[i] = `($1, $2, ` + placeholders(&args, row) + `)`
		}
		if _, err := c.tx.ExecContext(ctx, `INSERT INTO `+into+` VALUES `+strings.Join(values, ", ")+conflict, args...); err != nil {
			return err
		}
	}
	return nil
}
