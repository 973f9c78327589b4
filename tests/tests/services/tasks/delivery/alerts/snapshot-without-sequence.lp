alert,subject=m\ v\ room\=ended,task=TASK state="ok",delivered=false,since=1789948800000000000i,value="20" TIME
alert,subject=m\ v\ room\=told,task=TASK state="firing",delivered=true,since=1789948800000000000i,value="35" TIME
alert,subject=m\ v\ room\=untold,task=TASK state="firing",delivered=false,since=1789948860000000000i,value="35" TIME
alert_run,task=TASK series=3i,firing=2i,undelivered=2i,has_receiver=true TIME
