# SPDX-License-Identifier: MIT
# The fault test (fault.py), and that it finds what it is made for.
enable_language(C)

add_executable(klock_fault_job job.c)
set_target_properties(klock_fault_job PROPERTIES C_STANDARD 11 COMPILE_OPTIONS "-O1;-Wall;-Wextra;-Werror")
target_link_options(klock_fault_job PRIVATE -static)  # it is started many thousand times

add_library(klock_fault_clock MODULE clock.c disk.c)
set_target_properties(klock_fault_clock PROPERTIES PREFIX "" C_STANDARD 11 COMPILE_OPTIONS "-O1;-Wall;-Wextra;-Werror")

set(in_ci local direct postgres)

# klock_fault_test(NAME KLOCK ARGUMENT...). Alone: what else runs would make it late, and being late excuses much.
function(klock_fault_test name klock)
  set(level DEEP)
  if(name IN_LIST in_ci)
    set(level CI)
  endif()
  klock_test(fault.${name} ${level} ALONE COMMAND ${KLOCK_PYTHON} fault.py --seed 1 ${ARGN} --klock $<TARGET_FILE:${klock}>
             --job $<TARGET_FILE:klock_fault_job> --clock $<TARGET_FILE:klock_fault_clock>)
endfunction()

klock_test(fault.checker COMMAND ${pytest} .)
foreach(store local direct plain mixed sentinel cluster redlock)
  klock_fault_test(${store} klock --store ${store} --holds 300 --limit 400)
endforeach()
klock_fault_test(users klock --store users --holds 150 --limit 400)
klock_fault_test(latency klock --store distant --contenders hurried --holds 300 --limit 400)
foreach(store local direct)
  klock_fault_test(${store}_scripts klock --store ${store} --contenders scripts --holds 200 --limit 400)
  klock_fault_test(${store}_pools klock --store ${store} --contenders pools --holds 100 --limit 400)
  klock_fault_test(${store}_newest klock --store ${store} --contenders newest --holds 50 --limit 400)
endforeach()
foreach(store postgres pgbouncer standby)
  klock_fault_test(${store} klock --store ${store} --holds 100 --limit 400)
endforeach()
foreach(store local direct sentinel cluster postgres pgbouncer)
  klock_fault_test(${store}_batches klock --store ${store} --contenders batches --holds 400 --limit 400)
endforeach()
klock_fault_test(mixed_scripts klock --store mixed --contenders scripts --holds 100 --limit 400)
klock_fault_test(postgres_scripts klock --store postgres --contenders scripts --holds 50 --limit 400)
klock_fault_test(postgres_pools klock --store postgres --contenders pools --holds 40 --limit 400)
klock_fault_test(postgres_newest klock --store postgres --contenders newest --holds 30 --limit 400)

# klock_fault_bug(NAME SOURCE STORE LAW [ARGUMENT...]): klock with bugs/NAME.patch in SOURCE, which breaks LAW. Only that file is compiled:
# of what it defines the linker takes the first, which is here, and the rest from the modules.
function(klock_fault_bug name source store law)
  set(patched ${CMAKE_CURRENT_BINARY_DIR}/${name}.cpp)
  set(original ${PROJECT_SOURCE_DIR}/src/${source})
  set(patch ${CMAKE_CURRENT_SOURCE_DIR}/bugs/${name}.patch)
  add_custom_command(OUTPUT ${patched} DEPENDS ${original} ${patch}
                     COMMAND patch --quiet --output=${patched} ${original} ${patch})
  add_executable(klock_bug_${name} EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/src/main.cpp ${patched})
  add_dependencies(klock_deep klock_bug_${name})
  target_precompile_headers(klock_bug_${name} REUSE_FROM klock_test_headers)
  target_link_libraries(klock_bug_${name} PRIVATE klock_cli GTest::gtest)
  target_link_options(klock_bug_${name} PRIVATE -Wl,--strip-debug,--allow-multiple-definition)
  # Without faults that would only take the place of those that show these bugs.
  klock_fault_test(finds_${name} klock_bug_${name} --store ${store} --finds ${law} --limit 500 ${ARGN}
                   --without freeze_waiters lose_answers lose_scripts)
endfunction()

klock_fault_bug(no_claim store/redis/session/script_session.cpp direct exclusion)
klock_fault_bug(early_release supervise/guard.cpp direct exclusion)
klock_fault_bug(late_deadline store/redis/session/script_session.cpp direct exclusion)
klock_fault_bug(minority store/redlock/redlock_session.cpp redlock exclusion)
klock_fault_bug(release_before_mark app/each/held_items.cpp direct repeated --contenders batches)
klock_fault_bug(too_many_locks app/each/list/starts.cpp direct repeated --contenders batches)
