package directory

func roleTables() []table { return nil }
