package regions

// Usage is what admission control has measured for a workspace or a cell during a report's period.
type Usage struct {
	RequestsPerS float64 `json:"requests_per_s,omitempty"` // completed requests, including posts
	ShedPerS     float64 `json:"shed_per_s,omitempty"`     // refused because of overload
	LimitedPerS  float64 `json:"limited_per_s,omitempty"`  // refused because of an operator's rate limit
	Cost         Cost    `json:"cost,omitzero"`
	// Throttled is the fraction of the period in which overload made requests wait.
	Throttled float64 `json:"throttled,omitempty"`
}

// Cost is the estimated processor and store time of each class of request, in seconds per second.
type Cost struct {
	Post   float64 `json:"post,omitempty"`
	Read   float64 `json:"read,omitempty"`
	SignIn float64 `json:"sign_in,omitempty"`
	Search float64 `json:"search,omitempty"`
	Bulk   float64 `json:"bulk,omitempty"`
}

// Total returns the cost of all classes.
func (c Cost) Total() float64 { return c.Post + c.Read + c.SignIn + c.Search + c.Bulk }

// Plus returns the usage of two workspaces or processes together. It is throttled as much as the
// more throttled of the two.
func (u Usage) Plus(o Usage) Usage {
	a, b := u.Cost, o.Cost
	return Usage{
		RequestsPerS: u.RequestsPerS + o.RequestsPerS, ShedPerS: u.ShedPerS + o.ShedPerS, LimitedPerS: u.LimitedPerS + o.LimitedPerS,
		Cost:      Cost{Post: a.Post + b.Post, Read: a.Read + b.Read, SignIn: a.SignIn + b.SignIn, Search: a.Search + b.Search, Bulk: a.Bulk + b.Bulk},
		Throttled: max(u.Throttled, o.Throttled),
	}
}
