package directory

func botTables() []table { return nil }
