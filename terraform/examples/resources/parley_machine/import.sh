terraform import parley_machine.second main-2
