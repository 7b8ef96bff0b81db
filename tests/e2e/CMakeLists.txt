# SPDX-License-Identifier: MIT
# Each file has one test of ctest's for its quick cases, e2e.test_SUBJECT, and one for the others, e2e.deep_SUBJECT. A file of
# the ci_folders has e2e.ci_SUBJECT in place of the former. Each test has its folder as a label.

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
if(KLOCK_SANITIZE)
  set(subjects bad_input directory_faults each each_ahead max_args flock_dialect foreign_locks modes settings shell_acquire stats terminal tls tree watch)
  if(KLOCK_SANITIZE STREQUAL "thread")
    set(subjects each_ahead each_stops each_threads guard if_unavailable lease redlock waiting)
  endif()
  foreach(subject IN LISTS subjects)
    if(NOT subject IN_LIST all_subjects)
      message(FATAL_ERROR "no folder has a test_${subject}.py")
    endif()
    klock_e2e_test(test_${subject} COST 100 PYTEST -m "not heavy" ${path_of_${subject}})
  endforeach()
  return()
endif()

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS pytest.ini)
foreach(folders ci_folders deep_folders)
  file(STRINGS pytest.ini ${folders} REGEX "^${folders} = ")
  separate_arguments(${folders})
endforeach()
# These take longest. If one of them started late, it would finish alone.
set(long_subjects cluster every_store failover_advice flock_hidden_locks flock_stops keeper_guard latest long_outage one_of
                  postgres_failures postgres_neighbours redlock samples script_steps sentinel)
foreach(subject IN LISTS all_subjects)
  # The files of some folders mostly wait, and those of others mostly compute. An order by a hash mixes them.
  string(MD5 hash ${subject})
  string(SUBSTRING ${hash} 0 1 hash)
  math(EXPR cost "30 + 0x${hash}")
  if(subject IN_LIST long_subjects)
    set(cost 100)
  endif()
  set(path ${path_of_${subject}})
  get_filename_component(folder ${path} DIRECTORY)
  file(STRINGS ${path} has_deep_mark REGEX "^pytestmark = .*pytest.mark.(deep|heavy)")
  set(common COST ${cost} LABELS ${folder})
  # tests/run does not even load a file that is deep as a whole, as the modules that it imports may be missing.
  if(folder IN_LIST deep_folders OR has_deep_mark)
    klock_e2e_test(deep_${subject} DEEP ${common} PYTEST -m "not heavy" ${path})
  elseif(folder IN_LIST ci_folders)
    klock_e2e_test(ci_${subject} CI ${common} PYTEST -m ci ${path})
    klock_e2e_test(deep_${subject} DEEP ${common} PYTEST -m "not heavy and not ci" ${path})
  else()
    klock_e2e_test(test_${subject} ${common} PYTEST -m "not heavy and not deep" ${path})
    klock_e2e_test(deep_${subject} DEEP ${common} PYTEST -m "not heavy and deep" ${path})
  endif()
endforeach()

foreach(subject check_renew_release force_release_modes frozen_writers once stats_results)
  klock_e2e_test(${subject}_on_postgres DEEP COST 50 LABELS postgres_store ENVIRONMENT KLOCK_TEST_STORES=postgres
                 PYTEST -k "postgres and not heavy" "${path_of_${subject}}")
endforeach()

# The release is built first, with no test beside the compiler.
klock_test(e2e.build_last_release DEEP ALONE COMMAND ${KLOCK_PYTHON} support/last_release.py)
set_tests_properties(e2e.build_last_release PROPERTIES FIXTURES_SETUP last_release)
set_tests_properties(e2e.deep_last_release PROPERTIES FIXTURES_REQUIRED last_release)

# These start klock some 40,000 times, which the release does in half the time.
klock_e2e_test(heavy DEEP ALONE ENVIRONMENT KLOCK=${PROJECT_SOURCE_DIR}/build/release/klock PYTEST -m heavy)
set_tests_properties(e2e.heavy PROPERTIES FIXTURES_REQUIRED release)
