# SPDX-License-Identifier: MIT
# One test of ctest's for each file, and one for each mark of pytest.ini.

# klock_e2e_test(NAME [what klock_test() takes] PYTEST ARGUMENT...)
function(klock_e2e_test name)
  cmake_parse_arguments(PARSE_ARGV 1 e2e "" "" PYTEST)
  # A directory of its own for each: every pytest session closes the common one to other users when it starts. Short, as
  # sockets lie in it.
  string(MD5 build ${PROJECT_BINARY_DIR})
  string(SUBSTRING ${build} 0 8 build)
  klock_test(e2e.${name} ${e2e_UNPARSED_ARGUMENTS} COMMAND ${pytest} --basetemp /tmp/klock-${build}-${name} ${e2e_PYTEST})
endfunction()

# The subject of FOLDER/test_NAME.py is NAME, and path_of_NAME is that file.
file(GLOB_RECURSE paths CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
set(all_subjects)
foreach(path IN LISTS paths)
  string(REGEX REPLACE "^(.*/)?test_([^/]*)\\.py$" "\\2" subject ${path})
  if(subject IN_LIST all_subjects)
    message(FATAL_ERROR "${path} and ${path_of_${subject}} need different file names")
  endif()
  list(APPEND all_subjects ${subject})
  set(path_of_${subject} ${path})
endforeach()

# A sanitizer makes a start of klock ten times slower, so each gets the files that show it something: where threads have
# something to do, or where much is parsed and shown.
if(KLOCK_SANITIZE STREQUAL "thread")
  set(subjects guard if_unavailable lease redlock waiting)
  set(marks "not heavy")
elseif(KLOCK_SANITIZE)
  set(subjects bad_input directory_faults flock_dialect foreign_locks modes settings shell_acquire stats terminal tls tree watch)
  set(marks "not heavy")
else()
  set(subjects ${all_subjects})
  list(REMOVE_ITEM subjects long_outage many_stops valgrind)  # all their tests are deep or heavy
  set(marks "not heavy and not deep")
  klock_e2e_test(deep DEEP COST 200 PYTEST -m deep -p xdist.plugin --numprocesses 6)
  klock_e2e_test(upgrade DEEP COST 200 PYTEST all_stores/upgrade.py)
  klock_e2e_test(on_postgres DEEP COST 100 ENVIRONMENT KLOCK_TEST_STORES=postgres
                 PYTEST -m ${marks} -k postgres -p xdist.plugin --numprocesses 2 ${path_of_check_renew_release}
                 ${path_of_force_release_modes} ${path_of_once} ${path_of_stats_results} ${path_of_frozen_writers})
  # These start klock some 40,000 times, which the release does in half the time.
  klock_e2e_test(heavy DEEP ALONE ENVIRONMENT KLOCK=${PROJECT_SOURCE_DIR}/build/release/klock PYTEST -m heavy)
  set_tests_properties(e2e.heavy PROPERTIES FIXTURES_REQUIRED release)
endif()

# These take longest. If one of them started late, it would finish alone.
set(long_subjects every_store flock_hidden_locks latest one_of postgres_failures redlock script_steps shell_acquire unless)
foreach(subject IN LISTS subjects)
  if(NOT subject IN_LIST all_subjects)
    message(FATAL_ERROR "no folder has a test_${subject}.py")
  endif()
  # The files of some folders mostly wait, and those of others mostly compute. An order by a hash mixes them.
  string(MD5 hash ${subject})
  string(SUBSTRING ${hash} 0 1 hash)
  math(EXPR cost "30 + 0x${hash}")
  if(subject IN_LIST long_subjects)
    set(cost 100)
  endif()
  klock_e2e_test(test_${subject} COST ${cost} PYTEST -m ${marks} ${path_of_${subject}})
endforeach()
